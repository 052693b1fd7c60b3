package ask

import (
	"slices"
	"strings"
)

// A sink's topic also holds what earlier versions of its pipeline wrote, but only the last version describes it.

// startOver is the remedy for rows that the last version would not have written.
const startOver = "if an earlier version of the pipeline wrote this, run it under a new name and with a new topic"

// allowMissing returns a plan in which the column that a sink's row lacks can be null, or nil. A row without its
// key or final is not identified as newer ones are, so it could count twice.
func (p *Plan) allowMissing(cause string) *Plan {
	sink := p.sink()
	if sink == nil {
		return nil
	}
	for _, c := range sink.Schema().Columns {
		if !strings.Contains(cause, "field "+c.Name+" is missing") || c.Name == sink.Final || !sink.Table && slices.Contains(sink.Key, c.Name) {
			continue
		}
		next := *p
		c.Type.Nullable = true
		next.settings.Types = append(slices.Clip(p.settings.Types), c)
		next.notef("older records lack %s, so it is null in the rows that have not been written again", c.Name)
		if slices.ContainsFunc(p.topic.outdated, func(o outdated) bool { return o.column == c.Name }) {
			next.warnOfRewind()
		}
		if next.build() == nil {
			return &next
		}
	}
	return nil
}
