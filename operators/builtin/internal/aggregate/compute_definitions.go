package aggregate

import (
	"maps"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// define returns a normalized text for each entry, which does not depend on how the entry's calls are spelled.
func define(entries []*entry, schema *columnar.Schema) map[string]string {
	texts := map[string]string{}
	for _, e := range entries {
		around := []rune(e.Value.Text)
		text, from := "", 0
		for _, call := range e.calls {
			text, from = text+string(around[from:call.From])+identity(call, e.Value, schema), call.To
		}
		texts[e.Key] = verb.Unspaced(text + string(around[from:]))
	}
	return texts
}

// Definitions implements operator.Definer. It appends the rule of each late call, since the rule also decides an
// entry's values.
func (c *computation) Definitions() map[string]string {
	texts := maps.Clone(c.definitions)
	for _, call := range c.Calls() {
		for _, name := range call.Entries {
			if call.Late != "" {
				texts[name] += " #" + string(call.Late)
			}
		}
	}
	return texts
}

// Definitions implements operator.Definer.
func (a *aggregate) Definitions() map[string]string { return a.compute.Definitions() }

// Definitions implements operator.Definer.
func (t *totals) Definitions() map[string]string { return t.compute.Definitions() }
