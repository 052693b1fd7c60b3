package upgradesteps

import "testing"

func TestApplyKeepsTheCountOfAComparison(t *testing.T) {
	got, err := Apply("v0.4.0", `operators:
  a: {aggregate: {compute: {n: count(status >= 500), m: 'count(é == 1) / count()', k: 'sum(count(xs, # > 1))'}}}
  b: {sql: SELECT count(status >= 500) FROM s}
`)
	const want = `operators:
  a: {aggregate: {compute: {n: count(int(status >= 500)), m: 'count(int(é == 1)) / count()', k: 'sum(count(xs, # > 1))'}}}
  b: {sql: SELECT count(status >= 500) FROM s}
`
	if got != want || err != nil {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}
