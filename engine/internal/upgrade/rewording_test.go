package upgrade

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// TestRewordingChangesNoPlan: the texts of explain were hashed and parsed, so rewording one edited every pipeline. Here a
// program whose notes, layouts and Keeps all have other words continues each pipeline, with and without an edit.
func TestRewordingChangesNoPlan(t *testing.T) {
	const (
		recent   = `recent: {from: paid, filter: 'at > now() - duration("72h")'}`
		hourly   = `hourly: {from: paid, aggregate: {by: {city: city, hour: hour(at)}, compute: {n: count(), mean: 'sum(amount) / count()'}}}`
		running  = "running: {from: paid, aggregate: {by: [city], window: {last: 1d}, compute: {n: count()}}}"
		first    = "first: {from: paid, dedup: {by: [city], within: 1d}}"
		shops    = "shops: {from: paid, table: {key: shop, order: amount}}"
		largest  = "largest: {from: paid, top: {by: [city], rows: 2, order: amount desc, window: {tumbling: 1d}}}"
		ranked   = "ranked: {from: shops, over: {by: [city], order: amount desc, compute: {place: rank()}}}"
		cities   = "cities: {from: paid, aggregate: {by: city, compute: {n: count()}}}"
		joined   = "joined: {from: {left: shops, right: cities}, join: {on: city, where: amount > n}}"
		pairs    = "pairs: {from: {left: paid, right: first}, join: {on: city, within: 1h, prefix: other_}}"
		selected = "selected: {sql: 'SELECT shop, sum(amount) * 2 AS twice FROM paid GROUP BY shop'}"
	)
	files := []string{
		fileOf(total, best, shops, ranked, cities, joined), fileOf(daily, days, weekly), fileOf(early, overall),
		fileOf(hopping, visits, largest), fileOf(recent, hourly, running), fileOf(first, pairs, selected),
	}
	edits := []edit{
		noEdit, newFilter, newKey, newCall, replacing("tumbling: 1d", "tumbling: 7d"), replacing("last: 1d", "last: 7d"),
		replacing("72h", "24h"), replacing("* 2", "* 3"),
	}
	scramble := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	plain := statelayout.Reword
	defer func() { statelayout.Reword = plain }()

	for _, file := range files {
		for _, edit := range edits {
			for _, flags := range []string{"", "rebuild=all"} {
				var outcomes, texts [2]string
				for i, reword := range []func(string) string{plain, scramble} {
					statelayout.Reword = plain
					l := newLife(t)
					l.run(file)
					l.trimmed["orders"], l.reword, statelayout.Reword = 53, reword, reword
					p := l.planner(edit(file), flags)
					hashes, err := json.Marshal([]any{
						p.last.Fingerprints.Next, p.last.Fingerprints.LayoutHashes(),
						committed.Version(p.plan), committed.Shape(p.plan), committed.TrafficOf(p.plan),
					})
					l.must(err)
					outcomes[i] = string(hashes)
					for _, stage := range p.plan.Stages {
						n := stage.Head
						outcomes[i] += "\n" + committed.UpstreamHash(p.plan.Graph, n) + " " + committed.OwnExpressions(p.plan, n)
						texts[i] += fmt.Sprintln(n.Op.StateLayout, n.Op.Notes, n.Op.Keeps)
					}
					found, err := p.planAll(t.Context())
					l.must(err)
					outcomes[i] += "\n" + describeFates(l, p, found)
				}
				if outcomes[0] != outcomes[1] {
					t.Errorf("with the flags %q,\n%s\ngives\n%s\nand reworded\n%s", flags, edit(file), outcomes[0], outcomes[1])
				}
				if !strings.Contains(texts[0], "by {") || strings.ContainsAny(texts[1], "{:") {
					t.Fatalf("the texts\n%s\nwere reworded to\n%s", texts[0], texts[1])
				}
			}
		}
	}
}
