package cli

import (
	"fmt"
	"strings"
	"testing"
)

const envelopePipeline = `pipeline: readings
sources:
  in:
    %s
    format: {json: {rows: readings}}
    schema: {at: timestamp(s), n: int64, envelope: {device: string}}
    event_time: {field: at, out_of_order: 0s, idle: never}
operators:
  named: {from: in, set: {device: envelope.device}}
  sums:
    from: named
    aggregate: {by: [device], window: {tumbling: 1m, lateness: 0s}, compute: {n: sum(n)}}
  shown: {from: sums, map: {name: device, n: n}}
sinks:
  out: {from: shown, stdout: {}}
  bad: {from: errors, stdout: {}, format: json}
`

// Events in a list could not be windowed by their own times.
func TestRowsOfEnvelopes(t *testing.T) {
	t.Parallel()
	const envelopes = `{"device": "a", "readings": [{"at": 1767225600, "n": 1}, {"at": 1767225601}, {"at": 1767225602, "n": 2}]}
{"readings": [], "device": "b"}
{"readings": [{"at": 1767225660, "n": 40}, {"at": 1767225720, "n": 500}], "device": "a"}
`
	check := func(printed string) {
		t.Helper()
		printed = strings.Join(strings.Fields(printed), " ")
		for _, want := range []string{"a 3", "a 40", "field n is missing"} {
			if !strings.Contains(printed, want) {
				t.Errorf("no %s in %s", want, printed)
			}
		}
	}
	fromFile := file(t, "p.yaml", fmt.Sprintf(envelopePipeline, "file: "+file(t, "in.json", envelopes)))
	o := millrace(t, "", "run", fromFile, "--listen", "none")
	o.want(t, 0, "5 rows in")
	check(o.stdout)

	addr, _ := server(t, t.TempDir())
	millrace(t, envelopes, "produce", "in", "-b", addr).want(t, 0)
	run := start(t, "run", file(t, "p.yaml", fmt.Sprintf(envelopePipeline, "topic: in")), "--brokers", addr)
	run.untilRows(t)
	run.stop(t)
	check(run.stdout.String())
}

// The example's table had rows of one minute between those of another.
func TestTableIsOrderedByWindowAndGroup(t *testing.T) {
	t.Parallel()
	var in, want strings.Builder
	for minute := range 3 {
		for key := range 12 {
			fmt.Fprintf(&in, `{"k": %d, "at": %d}`+"\n", 11-key, 1767225600+60*minute)
			fmt.Fprintf(&want, " 2026-01-01T00:0%d:00Z %d", minute, key)
		}
	}
	path := file(t, "p.yaml", fmt.Sprintf(`pipeline: ordered
sources: {in: {file: %s, format: json, schema: {k: int64, at: timestamp(s)}, event_time: {field: at, out_of_order: 1h}}}
operators:
  counts: {from: in, aggregate: {by: [k], window: {tumbling: 1m}, compute: {n: count()}}}
  shown: {from: counts, map: {start: window_start, key: k}}
sinks: {out: {from: shown, stdout: {}}}`, file(t, "in.json", in.String())))
	o := millrace(t, "", "run", path, "--listen", "none", "--parallelism", "4")
	if got := strings.Join(strings.Fields(o.stdout), " "); got != "start key"+want.String() {
		t.Errorf("printed\n%s%s", o.stdout, o.stderr)
	}
}
