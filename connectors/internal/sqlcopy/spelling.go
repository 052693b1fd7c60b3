package sqlcopy

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// spelling is the kinds of character that a column's texts may have.
//
// The source can take a child's ABC for its parent's abc, while the target's indexes find only the same bytes. That
// is enough if all texts of both columns are plain and have one case, as UUIDs do. So the sink reads such a column
// once, at its first cascade, and then looks at the rows that pass.
type spelling uint8

const (
	lowerCase spelling = 1 << iota
	upperCase
	notPlain // see dbcopy.Equality

	mixedCase = lowerCase | upperCase
)

// spellingPatterns are what spellingOf looks for, by bit.
var spellingPatterns = []string{"[a-z]", "[A-Z]", "[^ -~]| $"}

func spellingOf(text string) (s spelling) {
	for i := range len(text) {
		switch c := text[i]; {
		case 'a' <= c && c <= 'z':
			s |= lowerCase
		case 'A' <= c && c <= 'Z':
			s |= upperCase
		case c < ' ', c > '~', c == ' ' && i == len(text)-1:
			s |= notPlain
		}
	}
	return s
}

// spellings holds those that are known, by the IDs of table and column.
type spellings map[string]map[int]spelling

// note keeps them true through an event.
func (s spellings) note(e dbcopy.Event) {
	known := s[e.Table.ID]
	switch {
	case known == nil, e.Comparison != 0:
	case e.Kind == dbcopy.Begin, e.Kind == dbcopy.Drop:
		delete(s, e.Table.ID)
	case e.Rows != nil:
		for i, column := range e.Table.Columns {
			found, ok := known[column.ID]
			if !ok {
				continue
			}
			texts := e.Rows.Cols[i].(*array.String)
			for row := range e.Rows.Rows {
				found |= spellingOf(texts.Value(row))
			}
			known[column.ID] = found
		}
	}
}

// learnSpellings precedes a cascade, which removes the evidence.
func (c cascade) learnSpellings(ctx context.Context, e dbcopy.Event) error {
	for _, key := range c.keys {
		for n := range key.Equalities {
			if err := c.readSpelling(ctx, key.Parent, key.ParentColumns[n]); err != nil {
				return err
			}
			if err := c.readSpelling(ctx, key.Child, key.ChildColumns[n]); err != nil {
				return err
			}
		}
	}
	c.spellings.note(e)
	return nil
}

func (c cascade) readSpelling(ctx context.Context, source *dbcopy.Table, column int) error {
	id := source.Columns[column].ID
	if c.spellings[source.ID] == nil {
		c.spellings[source.ID] = map[int]spelling{}
	}
	known := c.spellings[source.ID]
	if _, ok := known[id]; ok {
		return nil
	}
	known[id] = 0
	j := c.byID[source.ID]
	t := j.tableFor(source)
	if t == nil || t.column(id) == nil { // it needs a snapshot before a cascade can pass through it
		return nil
	}
	var tests []string
	for _, pattern := range spellingPatterns {
		tests = append(tests, "max(CASE WHEN "+c.conn.Matches(c.conn.Ident(t.column(id).Name), pattern)+" THEN 1 END)")
	}
	rows, err := c.conn.Query(ctx, fmt.Sprintf("SELECT %s FROM %s", list(tests), t.Name.SQL(c.conn)))
	if err != nil {
		return j.blame(err)
	}
	for bit, found := range rows[0] {
		if found == "1" {
			known[id] |= 1 << bit
		}
	}
	return nil
}

// caseless returns the columns of a key, as indexes of ChildColumns, in which a child may have another case than its
// parent. It doubts the child if only the source can compare their texts.
func (c cascade) caseless(key dbcopy.ForeignKey) (columns []int) {
	for n, equality := range key.Equalities {
		known, id := c.spellings[key.Child.ID], key.Child.Columns[key.ChildColumns[n]].ID
		known[id] |= c.spellings[key.Parent.ID][key.Parent.Columns[key.ParentColumns[n]].ID] // an update gives it those texts
		switch {
		case known[id]&notPlain != 0:
			c.doubt(key.Child, map[string]bool{})
		case known[id] == mixedCase && equality == dbcopy.Caseless:
			columns = append(columns, n)
		}
	}
	return columns
}
