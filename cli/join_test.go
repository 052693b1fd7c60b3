package cli

import (
	"fmt"
	"strings"
	"testing"
)

// A file without event time that was joined with a reference file came out with nulls only:
// its rows had passed the join before the table was read.
func TestRowsWithoutEventTimeWaitForTheTable(t *testing.T) {
	t.Parallel()
	const rows = 20_000
	var names strings.Builder
	for i := range rows {
		fmt.Fprintf(&names, "%d,name%d\n", i, i)
	}
	yaml := fmt.Sprintf(`pipeline: lookup
sources:
  visits: {file: %q, format: csv, schema: {id: int64}}
  users: {file: %q, format: csv, schema: {id: int64, name: string}, table: {key: id}}
operators:
  named: {from: {left: visits, right: users}, join: {on: id}}
sinks:
  out: {from: named, stdout: {}, format: json}
`, file(t, "visits.csv", "id\n19999\n-1\n7\n"), file(t, "users.csv", "id,name\n"+names.String()))
	o := millrace(t, "", "run", file(t, "lookup.yaml", yaml), "--listen", "none", "--parallelism", "1", "-q")
	o.want(t, 0)
	if want := `{"id":19999,"name":"name19999"}` + "\n" + `{"id":7,"name":"name7"}` + "\n"; o.stdout != want {
		t.Errorf("the join wrote %q, want %q", o.stdout, want)
	}
}
