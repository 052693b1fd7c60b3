package aggregate

import (
	"maps"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// define returns a text for each entry that does not depend on how its calls are spelled.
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

// Definitions implements operator.Definer. It adds the rules of late calls, which decide their values too.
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
