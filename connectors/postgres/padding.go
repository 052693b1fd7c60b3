package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// padding tells whether a source keeps the spaces that fill a char(n). SQL ignores them, so a source drops them. Earlier
// releases did not, and their state can have such a value as a key: without the spaces, its updates and deletes
// would miss. So a position of theirs, which has neither value, stays padded until that state is rebuilt.
type padding string

const (
	trimmed padding = "trimmed"
	padded  padding = "kept"
)

// charArrayOID is the type char(n)[].
const charArrayOID = 1014

// decidePadding sets the position's padding, and reports whether it is kept.
func (m *member) decidePadding() bool {
	var names []string
	for _, name := range m.ColumnNames() {
		if c := m.facts.table.Column(name); c != nil && c.Type == pg.Char && m.pos.Origin.Columns[name] != "" {
			names = append(names, name)
		}
	}
	if m.pos.Padding == trimmed || names == nil {
		m.pos.Padding = trimmed
		return false
	}
	fix := "apply trim() before you compare it, or start over under another name"
	if m.Replayable() {
		fix = "to drop them, run once with --rebuild-state " + m.env.Node
	}
	m.warnedOfPadding.Do(func() {
		capture.Warn(m.env, "the trailing spaces of %s are kept, unlike in SQL, because an earlier release has kept them; %s", strings.Join(names, ", "), fix)
	})
	m.pos.Padding = padded
	return true
}

// outdated implements connectors.SourcePlan.Outdated. Only a session can tell that a domain is a char(n).
func (c *config) outdated(pos []byte) (renewed []byte, how string) {
	isChar := func(identity string) bool {
		return strings.Contains(identity, fmt.Sprintf(":%d(", pg.Char)) || strings.Contains(identity, fmt.Sprintf(":%d(", charArrayOID))
	}
	p, err := decodePosition(pos)
	if err != nil || !c.Replayable() || p.Padding == trimmed || p.Padding != padded && !slices.ContainsFunc(slices.Collect(maps.Values(p.Origin.Columns)), isChar) {
		return nil, ""
	}
	p.Padding = trimmed
	return p.encode(), "char(n) with its trailing spaces"
}
