package apitest_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/text/calendar"
)

func init() {
	millrace.Func("week_after", func(d millrace.Date) millrace.Date { return d + 7 })
}

// Dates pass through structs, a function, keys and state, and a change of the zone moves none.
func TestDatesInAProgram(t *testing.T) {
	t.Parallel()
	const pipeline = `
pipeline: invoices
sources: {in: {app: {}, schema: {due: date, paid: date|null}}}
operators: {latest: {from: in, aggregate: {by: due, compute: {paid: max(week_after(paid))}}}}
sinks: {out: {from: latest, app: {}}}
zone: `
	type invoice struct {
		Due  millrace.Date
		Paid *millrace.Date
	}
	data, due := millrace.Data(t.TempDir()), millrace.Date(-1)
	for i, zone := range []string{"Asia/Tokyo", "America/Lima"} {
		p := open(t, pipeline+zone, data)
		changes := listen[invoice](t, p, "out")
		stop := start(t, p)
		sent := due + millrace.Date(i)
		succeeds(t, millrace.Send(t.Context(), p, "in", invoice{sent, &sent}, invoice{sent, nil}))
		for testwait.Receive(t, "a change", changes).Row.Due != sent {
		}
		rows, err := millrace.Get[invoice](t.Context(), p, "latest", due)
		succeeds(t, err)
		same(t, rows, []invoice{{due, new(due + 7)}})
		stop()
	}
	_, err := millrace.Try[invoice](pipeline+"UTC", invoice{Due: 3_000_000})
	failsWith(t, err, "years 1 to 9999")
}

func TestDateConversions(t *testing.T) {
	var d millrace.Date
	succeeds(t, json.Unmarshal([]byte(`"2018-11-04"`), &d))
	text, err := json.Marshal(d + 1)
	succeeds(t, err)
	same(t, string(text), `"2018-11-05"`)
	for name, want := range map[string]string{"Asia/Tokyo": "2018-11-04T00:00:00+09:00", "America/Sao_Paulo": "2018-11-04T01:00:00-02:00"} {
		zone, err := calendar.Zone(name)
		succeeds(t, err)
		same(t, d.In(zone).Format(time.RFC3339), want)
		same(t, millrace.DateOf(d.In(zone)), d)
	}
}
