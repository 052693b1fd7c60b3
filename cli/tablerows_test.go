package cli

import (
	"strings"
	"testing"
)

const tableOfSales = `pipeline: tills
sources:
  sales: {file: "DIR/*.log", format: json, schema: {shop: string, amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
COMPUTE
sinks:
  out: {from: result, stdout: {}, format: json}
`

func newTableOfSales(t *testing.T) changingJob {
	t.Parallel()
	return changingJob{t, t.TempDir(), tableOfSales}
}

// runOnce runs a version to its end, on the job's data.
func (j changingJob) runOnce(operators string, flags ...string) outcome {
	j.t.Helper()
	return millrace(j.t, "", append([]string{"run", j.version(operators), "--data", j.path("data"), "--listen", "none", "--admin-listen", "none"}, flags...)...)
}

// endsWith checks that a run succeeds, and what the last line that it prints contains. "" stands for no line.
func (j changingJob) endsWith(o outcome, want string) {
	j.t.Helper()
	o.want(j.t, exitOK)
	lines := strings.Split(strings.TrimSpace(o.stdout), "\n")
	if last := lines[len(lines)-1]; !strings.Contains(last, want) || want == "" && last != "" {
		j.t.Fatalf("the run prints %q, want %q at its end\n%s", o.stdout, want, o.stderr)
	}
}

// An alert was sent again with each update of a column that the sink did not get.
func TestUnchangedRowIsNotSentAgain(t *testing.T) {
	const alerts = `
  latest: {from: sales, table: shop}
  large: {from: latest, filter: amount > 80}
  result: {from: large, map: {shop: shop, huge: amount > 500}}`
	j := newTableOfSales(t)
	var sales []string
	for _, step := range []struct {
		amount int
		want   string
	}{{90, `"set","shop":"a","huge":false`}, {91, ""}, {600, `"set","shop":"a","huge":true`}, {601, ""}, {40, `"delete"`}} {
		sales = append(sales, saleAt("09:00", step.amount))
		j.write("a.log", sales...)
		j.endsWith(j.runOnce(alerts), step.want)
	}
}

// The sink has a provisional row. An update of the next flush that changes nothing must not keep that in place.
func TestUnchangedRowReplacesAProvisionalOne(t *testing.T) {
	const parity = `
  hourly: {from: sales, aggregate: {by: [shop], window: {tumbling: 1h}, compute: {n: sum(amount)}}}
  latest: {from: hourly, table: shop}
  result: {from: latest, map: {shop: shop, odd: n % 2 == 1}}`
	j := newTableOfSales(t)
	j.write("a.log", saleAt("09:00", 2), saleAt("10:00", 3))
	j.endsWith(j.runOnce(parity), `"odd":true`)
	j.write("a.log", saleAt("09:00", 2), saleAt("10:00", 3), saleAt("10:10", 1))
	j.endsWith(j.runOnce(parity), `"odd":false`)
}
