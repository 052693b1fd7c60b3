package postgres

import (
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// padding tells whether a source keeps the spaces that fill a char(n). SQL ignores them, so a source drops them.
// Release a2684968 did not, and its state can have such a value as a key, which later rows without the spaces would
// miss. So a source that has read spaces keeps them until its table is read again (ADR 63).
type padding string

const (
	trimmed padding = ""
	// unchecked is padded if the source has read a char(n). Only a session can tell that a domain is one.
	unchecked padding = "unchecked"
	padded    padding = "kept"
)

// paddedColumns names the columns that the source has read with their spaces, or returns "".
func (m *member) paddedColumns() string {
	if m.pos.Padding == trimmed || m.facts.table == nil {
		return ""
	}
	var names []string
	for _, name := range m.ColumnNames() {
		if c := m.facts.table.Column(name); c != nil && c.Type == pg.Char && m.pos.Origin.Columns[name] != "" {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// doubtPadding returns the verdict through which --rebuild-state reads a padded table again. The engine keeps it, so
// only an unchecked position has it.
func (m *member) doubtPadding() connectors.Verdict {
	names := m.paddedColumns()
	if names == "" || m.pos.Padding != unchecked || !m.Replayable() {
		return capture.Fine
	}
	return capture.Doubtful("it keeps the trailing spaces of %s, unlike SQL, because its state has them; "+
		"reading the table again drops them, and a stream that keeps its own then needs trim() to be joined with it", names)
}

// decidePadding sets the position's padding, and reports whether the spaces are kept.
func (m *member) decidePadding() bool {
	names := m.paddedColumns()
	if names == "" {
		m.pos.Padding = trimmed
		return false
	}
	if v := m.doubtPadding(); v != capture.Fine {
		m.env.Doubt(v.Reason)
	} else if !m.Replayable() {
		m.warnedOfPadding.Do(func() {
			capture.Warn(m.env, "it keeps the trailing spaces of %s, unlike SQL, because its state has them; apply trim() before you compare them with other text", names)
		})
	}
	m.pos.Padding = padded
	return true
}
