package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Two workers stopped at a bad record and refused the edit that their message advised, while the previous file
// stopped at the same record again. In these tests good rows arrive all the while.

func fixFile(schema, operators string) string {
	return `pipeline: p
options: {workers: 2, state_partitions: 4, epoch_min: 100ms, epoch_max: 500ms}
sources: {s: {topic: in, schema: {` + schema + `}}}
operators:
  ` + operators + `
sinks:
  totals: {from: sums, topic: totals}
`
}

// badRow comes once the workers share the pipeline.
const badRow = 301

var failsAtBadRow = fmt.Sprintf(`(id == %d ? int(string(id) + 'x') : id)`, badRow)

func (f *fleet) startTwo(file string, rebuild ...string) []*process {
	return []*process{f.startFile("a", file, rebuild), f.startFile("b", file, rebuild)}
}

// runUntilFailed returns the errors of two workers.
func (f *fleet) runUntilFailed(file string, rebuild ...string) string {
	f.Helper()
	w := f.startTwo(file, rebuild...)
	f.until("the failure", func() bool { return w[0].Status() == StatusFailed && w[1].Status() == StatusFailed })
	return errors.Join(w[0].stop(), w[1].stop()).Error()
}

func (f *fleet) isCut() bool {
	all := f.layouts()
	return all[len(all)-1].Cut
}

// expectSums ends the input, and waits for the sum of the IDs of each key, without those in except. If adds is set,
// the results of a key add up.
func (f *fleet) expectSums(adds bool, except func(id int64) bool) {
	f.Helper()
	time.Sleep(15 * time.Second)
	f.endInput()
	want := map[int64]int64{}
	for id := range f.written.Load() {
		if except == nil || !except(id) {
			want[id%fleetKeys] += id
		}
	}
	time.Sleep(5 * time.Second)
	got := map[int64]int64{}
	eachRecord(f.T, f.client.Cluster(), "totals", true, func(_, value string, _ bool) {
		var row struct{ K, Total int64 }
		noError(f.T, json.Unmarshal([]byte(value), &row))
		if !adds {
			got[row.K] = 0
		}
		got[row.K] += row.Total
	})
	if !maps.Equal(got, want) {
		f.Errorf("got %v, want %v", got, want)
	}
}

func isBadRow(id int64) bool { return id == badRow }

func TestAFailureAheadOfTheExchangeLeavesACut(t *testing.T) {
	inFleet(t, func(f *fleet) {
		file := fixFile("id: int64, k: int64", `m: {from: s, map: {k: k, v: "VALUE"}}
  sums: {from: m, aggregate: {by: [k], compute: {total: sum(v)}}}`)
		if text := f.runUntilFailed(strings.Replace(file, "VALUE", failsAtBadRow, 1)); !f.isCut() {
			f.Fatalf("no cut after: %s", text)
		}
		f.startTwo(strings.Replace(file, "VALUE", "try"+failsAtBadRow, 1))
		f.expectSums(false, isBadRow)
	})
}

func TestARebuildMakesUpForRowsBetweenShards(t *testing.T) {
	inFleet(t, func(f *fleet) {
		file := fixFile("id: int64, k: int64", `sums: {from: s, aggregate: {by: [k], compute: {total: "sum(VALUE)"}}}`)
		if text := f.runUntilFailed(strings.Replace(file, "VALUE", failsAtBadRow, 1)); f.isCut() {
			f.Fatalf("a cut after: %s", text)
		}
		f.startTwo(strings.Replace(file, "VALUE", "try"+failsAtBadRow, 1), "sums")
		f.expectSums(false, isBadRow)
	})
}

func TestARebuildWritesEachWindowOnce(t *testing.T) {
	inFleet(t, func(f *fleet) {
		file := fixFile("id: int64, k: int64", `sums: {from: s, aggregate: {by: [k], window: {tumbling: 2m, lateness: 0s}, compute: {total: "sum(VALUE)"}}}`)
		file = strings.Replace(file, "topic: in,", `topic: in, event_time: {expr: "from_unix(id, 's')", out_of_order: 0s},`, 1)
		f.runUntilFailed(strings.Replace(file, "VALUE", failsAtBadRow, 1))
		f.startTwo(strings.Replace(file, "VALUE", "try"+failsAtBadRow, 1), "sums")
		f.expectSums(true, func(id int64) bool { return id == badRow || id >= (f.written.Load()-fleetPartitions)/120*120 })
	})
}

// echoSpec stands for the builds of a keyed operator that answers each row at once, with the column that it reads.
// The build that reads id panics at the bad row.
var echoSpec = &operators.Spec{
	Name: "echo", Summary: "Repeats a column.", Fields: []spec.Field{{Name: "reads", Type: spec.String, Doc: "the column"}},
	Plan: func(in operators.PlanInput) (*operators.Plan, error) {
		number, reads := columnar.Type{Kind: columnar.Int64}, in.Config.Get("reads").Text
		output, err := columnar.NewSchema(columnar.Column{Name: "k", Type: number}, columnar.Column{Name: "total", Type: number})
		return &operators.Plan{
			Output: output, Columns: [][]string{{"k", reads}}, Key: [][]string{{"k"}}, Positions: true, MayFail: true, StateVersion: 1,
			New: func() (operators.Operator, error) { return &echo{output, reads}, nil },
		}, err
	},
}

func init() { operators.Register(echoSpec) }

type echo struct {
	output *columnar.Schema
	reads  string
}

func (e *echo) Process(_ int, b *columnar.Batch, out operators.Output) error {
	values := b.Cols[b.Schema.Index(e.reads)]
	for row := range b.Selected() {
		if e.reads == "id" && values.ValueStr(int(row)) == fmt.Sprint(badRow) {
			panic("a bad row")
		}
	}
	result := &columnar.Batch{Schema: e.output, Rows: b.Rows, Sel: b.Sel}
	result.Cols = append(result.Cols, b.Cols[b.Schema.Index("k")], values)
	return out.Emit(result)
}

func (*echo) Open(*operators.Context) error                      { return nil }
func (*echo) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*echo) Watermark(int64, operators.Output) error            { return nil }
func (*echo) Close() error                                       { return nil }

var panickingFile = fixFile("id: int64, k: int64", "sums: {from: s, echo: {reads: id}}")

func TestAFixReadsAColumnThatWasNotSent(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.runUntilFailed(panickingFile)
		f.startTwo(fixFile("k: int64, id: int64", `m: {from: s, map: {other: id + 0, k: k}}
  sums: {from: m, echo: {reads: other}}`))
		f.expectSums(true, nil)
	})
}

func TestTheDetourOfARefusedFix(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.runUntilFailed(panickingFile)
		fixed := strings.Replace(panickingFile, "sinks:", `  n: {from: s, aggregate: {by: [k], compute: {n: count()}}}
sinks:
  counts: {from: n, topic: counts}`, 1)
		if text := f.runUntilFailed(fixed); !strings.Contains(text, "run `millrace pipeline pause p`") || f.isCut() {
			f.Fatal(text)
		}
		refused := f.startFile("a", fixed, nil)
		_ = refused.stop()
		if _, err := PlanState(f.Context(), refused.options); !strings.Contains(fmt.Sprint(err), "run the previous file") {
			f.Fatalf("the plan says: %v", err)
		}
		previous := f.startFile("a", panickingFile+"  failed: {from: errors, topic: failed}\n", nil)
		f.until("a run", func() bool { return previous.Status() == StatusRunning })
		noError(f.T, previous.stop())
		f.startTwo(fixed)
		f.expectSums(true, isBadRow)
	})
}
