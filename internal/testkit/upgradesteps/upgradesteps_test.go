package upgradesteps

import (
	"strings"
	"testing"
)

func TestApplyStatesTheFormerDefaults(t *testing.T) {
	got, err := Apply("v0.3.0", `sources:
  short: {topic: a, event_time: at}
  block:
    topic: b
    event_time:
      field: at # a comment
      idle: never
  stated: {topic: c, event_time: {field: at, out_of_order: 5s, on_silence: wait, max_ahead: 1h}}
  arriving: {topic: d, event_time: {arrival: true}}
  users: {topic: e, table: id}
  dated: {topic: f, table: id, event_time: {field: at, out_of_order: 1s}}
  reference: {file: g.csv, table: id}
  shop: {postgres: {url: u, tables: "*"}}
  clicks: {from: shop.clicks}
  entries: {mysql: {url: u, table: entries}}
  audit: {mysql: {url: u, table: entries, changes: all}}
  quoted: {http_poll: "http://a"}
  plain:
    http_poll: ${URL}
`)
	const want = `sources:
  short: {topic: a, event_time: {field: at, out_of_order: 0s, on_silence: advance, max_ahead: unlimited}}
  block:
    topic: b
    event_time:
      out_of_order: 0s
      max_ahead: unlimited
      field: at # a comment
      idle: never
  stated: {topic: c, event_time: {field: at, out_of_order: 5s, on_silence: wait, max_ahead: 1h}}
  arriving: {topic: d, event_time: {arrival: true}}
  users: {event_time: {idle: 1s}, topic: e, table: id}
  dated: {topic: f, table: id, event_time: {idle: 1s, on_silence: advance, field: at, out_of_order: 1s}}
  reference: {file: g.csv, table: id}
  shop: {postgres: {url: u, tables: "*"}}
  clicks: {postgres: {changes: inserts}, from: shop.clicks}
  entries: {mysql: {changes: inserts, url: u, table: entries}}
  audit: {mysql: {url: u, table: entries, changes: all}}
  quoted: {http_poll: {changes: inserts, url: "http://a"}}
  plain:
    http_poll: {changes: inserts, url: '${URL}'}
`
	if got != want || err != nil {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}

func TestApplyKeepsTheCorrectedWindowsOfTheLatestRelease(t *testing.T) {
	const pipeline = "sources:\n  short: {topic: a, event_time: at}\n"
	if got, err := Apply(Latest, pipeline); got != pipeline || err != nil {
		t.Errorf("got %v and\n%s", err, got)
	}
}

func TestApplyStatesLookupsInTablesThatCanChange(t *testing.T) {
	const pipeline = `pipeline: p
sources:
  orders: {topic: orders, schema: {user: int64}}
  users: {topic: users, schema: {user: int64, name: string}, table: user}
  cities: {file: cities.csv, schema: {name: string, city: string}, table: name}
operators:
  named: {from: {left: orders, right: users}, join: {on: user}}
  placed: {from: {left: named, right: cities}, join: {on: name}}
sinks:
  out: {from: placed, topic: out}
`
	want := strings.Replace(pipeline, "{on: user}", "{lookup: true, on: user}", 1)
	if got, err := Apply(Latest, pipeline); got != want || err != nil {
		t.Errorf("got %v and\n%s", err, got)
	}
}
