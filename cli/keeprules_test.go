package cli

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Each file rule-*.yaml depends on a rule that a later release has corrected. Its release has read the first portion of
// the input. In the archives rules-of-RELEASE, v0.3.0 has then read the second portion, still by the former rule.
// Every portion was deleted once it had been read.
var (
	ruleOrders = []string{
		`{"shop": "x", "branch": "x", "n": 1, "note": "5", "price": 1.25, "rate": 0.5, "items": [{"price": 1.25}, {"price": 0.25}], "at": "2025-10-26T00:30:00Z"}
{"shop": "y", "branch": "y", "n": 4, "note": "7", "price": 2.50, "rate": 0.25, "items": [{"price": 2.50}], "at": "2025-10-26T00:40:00Z"}
`,
		`{"shop": "x", "branch": "x", "n": 2, "note": "1", "price": 0.75, "rate": 0.5, "items": [{"price": 0.75}], "at": "2025-10-26T00:45:00Z"}
`,
		// In Berlin, the first order has the same local time as the very first, and the clocks skip the UTC time of the second.
		`{"shop": "x", "branch": "x", "n": 8, "note": "none", "price": 4.00, "rate": 0.5, "items": [{"price": 2.00}], "at": "2025-10-26T01:30:00Z"}
{"shop": "z", "branch": "z", "n": 17, "note": "3", "price": 0.50, "rate": 0.5, "items": [{"price": 0.50}], "at": "2026-03-29T02:30:00Z"}
`,
	}
	ruleEvents = []string{
		`{"op": "c", "after": {"day": 20454, "n": 1}}
{"op": "c", "after": {"day": 20455, "n": 2}}
`,
		`{"op": "c", "after": {"day": 20456, "n": 4}}
`,
		// A file can take the place of a deleted one, and the table then orders their changes by line. So the changes of
		// stored days come on later lines than those days did.
		`{"op": "c", "after": {"day": 20457, "n": 8}}
{"op": "d", "before": {"day": 20457, "n": 8}}
{"op": "u", "after": {"day": 20454, "n": 10}}
{"op": "d", "before": {"day": 20455, "n": 2}}
`,
	}
)

const ruleShops = `{"shop": "x", "owner": {"name": "Ann"}}
{"shop": "y", "owner": {"name": "Bob"}}
{"shop": "z", "owner": {"name": "Cyd"}}
`

// writeRuleInput writes a portion of the input, and returns the paths of its files.
func writeRuleInput(t *testing.T, dir string, portion int) (paths []string) {
	t.Helper()
	name := filepath.Join(dir, string(rune('a'+portion)))
	for path, text := range map[string]string{name + ".jsonl": ruleOrders[portion], name + ".events": ruleEvents[portion]} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return paths
}

// runFlags are those of a run that reads the files of its directory to their end.
var runFlags = []string{"--data", "data", "--listen", "none", "--admin-listen", "none"}

// keepRules writes the release's own archive. v0.3.0 also continues the archives of the earlier releases.
func (r release) keepRules(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "shops.json"), []byte(ruleShops), 0o644); err != nil {
		t.Fatal(err)
	}
	r.readRuleInput(t, dir, 0)
	pack(t, dir, filepath.Join(r.dir, "rules.tar.gz"))
}

func (r release) keepCarriedRules(t *testing.T) {
	archives, _ := filepath.Glob(filepath.Join(r.dir, "../*/rules.tar.gz"))
	for _, archive := range archives {
		if earlier := (release{filepath.Dir(archive), r.program}); earlier.dir != r.dir {
			dir := t.TempDir()
			unpack(t, archive, dir)
			earlier.readRuleInput(t, dir, 1)
			pack(t, dir, filepath.Join(r.dir, "rules-of-"+filepath.Base(earlier.dir)+".tar.gz"))
		}
	}
}

// readRuleInput runs each rule's pipeline over a portion of the input, and then deletes that portion.
func (r release) readRuleInput(t *testing.T, dir string, portion int) {
	input := writeRuleInput(t, dir, portion)
	pipelines, _ := filepath.Glob(filepath.Join(r.dir, "rule-*.yaml"))
	for _, path := range pipelines {
		r.run(t, dir, slices.Concat([]string{"run", r.pipeline(t, filepath.Base(path), "", "")}, runFlags)...)
	}
	for _, path := range input {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}
