package sqlcopy

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// pairing is the SQL that relates the rows of a copy t to those of a staging table s.
type pairing struct {
	copy, staging string
	key, values   []string // the staging table's columns
	copyKey       []string
	differs       string
}

func pair(d Dialect, t, s *table) pairing {
	p := pairing{copy: t.Name.SQL(d), staging: s.Name.SQL(d)}
	differs := []string{"1 = 0"}
	for _, c := range s.Columns {
		switch name, other := d.Ident(c.Name), t.column(c.ID); {
		case c.Kept || other == nil:
		case c.identifies():
			p.key, p.copyKey = append(p.key, name), append(p.copyKey, d.Ident(other.Name))
		default:
			p.values, differs = append(p.values, name), append(differs, d.Differs("s."+name, "t."+d.Ident(other.Name)))
		}
	}
	p.differs = "(" + strings.Join(differs, " OR ") + ")"
	return p
}

// same returns the condition that s has the key of a row of the copy, given its alias.
func (p pairing) same(t string) string {
	var equal []string
	for i, name := range p.key {
		equal = append(equal, fmt.Sprintf("s.%s = %s.%s", name, t, p.copyKey[i]))
	}
	return strings.Join(equal, " AND ")
}

func (p pairing) missing() string {
	return fmt.Sprintf("FROM %s s WHERE NOT EXISTS (SELECT 1 FROM %s t WHERE %s)", p.staging, p.copy, p.same("t"))
}

// extra has no alias for the copy, which MariaDB's DELETE does not take.
func (p pairing) extra() string {
	return fmt.Sprintf("FROM %s WHERE NOT EXISTS (SELECT 1 FROM %s s WHERE %s)", p.copy, p.staging, p.same(p.copy))
}

func (p pairing) different() string {
	return fmt.Sprintf("FROM %s t WHERE EXISTS (SELECT 1 FROM %s s WHERE %s AND %s)", p.copy, p.staging, p.same("t"), p.differs)
}

// merge makes the copy equal to the staging table. With a key, it writes only the rows that differ.
func (a *attempt) merge(ctx context.Context, j *job, source *dbcopy.Table) error {
	t := j.Copy
	if t == nil {
		j.Copy = j.Staged
		return nil
	}
	t.Snapshot, t.Doubtful = j.Staged.Snapshot, j.Staged.Doubtful
	t.PendingKey = nil
	p := pair(a.conn, t, j.Staged)
	insert := fmt.Sprintf("INSERT INTO %s (%s) SELECT %[2]s ", p.copy, list(append(p.values, p.key...)))
	statements := []string{"DELETE " + p.extra(), a.conn.UpdateFrom(p.copy, p.staging, p.values, p.same("t")+" AND "+p.differs), insert + p.missing()}
	if !t.keyed() {
		t.PendingKey = keyOf(source)
		statements = []string{"DELETE FROM " + p.copy, insert + "FROM " + p.staging}
	} else if p.values == nil {
		statements = []string{statements[0], statements[2]}
	}
	for _, sql := range statements {
		if err := a.conn.Run(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}
