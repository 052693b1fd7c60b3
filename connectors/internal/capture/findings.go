package capture

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/spec"
)

// Broken returns a verdict that stops the pipeline.
func Broken(format string, args ...any) connectors.Verdict {
	return connectors.Verdict{Reason: fmt.Sprintf(format, args...), Broken: true}
}

// Reversible is Broken, for a cause that loses nothing if it is undone.
func Reversible(format string, args ...any) connectors.Verdict {
	v := Broken(format, args...)
	v.Reversible = true
	return v
}

// Doubtful returns a verdict that is a warning.
func Doubtful(format string, args ...any) connectors.Verdict {
	return connectors.Verdict{Reason: fmt.Sprintf(format, args...)}
}

// The verdicts that any database can cause.
var (
	Fine            connectors.Verdict
	OtherTable      = Reversible("the table is not the one that the source has been reading: that one was dropped or renamed, or the pipeline names another")
	KeyChanged      = Reversible("the table's primary key has changed during its snapshot")
	UnkeyedChanged  = Broken("the snapshot was interrupted, and cannot continue because the table has no key, and rows were updated, deleted or moved since")
	KeyReplaced     = Doubtful("the table's key was defined anew; if rows had the same key meanwhile, the source may lack some")
	SnapshotTooLate = Doubtful("the source began with snapshot: false, so it lacks the rows that the table had then")
)

// Retyped is the verdict on a column whose values may have been replaced.
func Retyped(column string) connectors.Verdict {
	return Broken("the column %s has changed its type or was recreated, and the server sends no rows for that (first edit the schema, if its type no longer fits)", column)
}

// Dropped is the verdict on a column that the table no longer has.
func Dropped(column string) connectors.Verdict {
	return Reversible("the column %s was dropped or renamed (a rebuild needs an edit first: write its new name in the schema and in the queries, or stop using it and remove it from the schema)", column)
}

// JudgeZone compares the zones in which a table's keys were and are read. "" means that they need none.
func JudgeZone(was, now string) connectors.Verdict {
	if was != "" && now != "" && was != now {
		return Reversible("the table's keys were read in the zone %s, so changes in %s would miss their rows", was, now)
	}
	return Fine
}

// Faults collects what does not suit a source.
type Faults []error

// Add adds a *connectors.SetupError.
func (f *Faults) Add(fix, format string, args ...any) {
	*f = append(*f, &connectors.SetupError{Problem: fmt.Sprintf(format, args...), Fix: fix})
}

// AddUnknownColumn adds that a table, which has the columns all, lacks one.
func (f *Faults) AddUnknownColumn(table fmt.Stringer, name string, all []string) {
	f.Add(cmp.Or(spec.DidYouMean(name, all), "its columns are "+strings.Join(all, ", ")), "%v has no column %s", table, name)
}

// Blame marks an error, if any, as that of one member.
func Blame(member int, err error) error {
	if err == nil {
		return nil
	}
	return &connectors.MemberError{Member: member, Err: err}
}

// MaxListed bounds the tables in a message.
const MaxListed = 50

// ShortList joins up to MaxListed names of tables.
func ShortList(names []string) string {
	if len(names) > MaxListed {
		return strings.Join(names[:MaxListed], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// ChooseTable returns the error of `millrace create` for a table that was not named or found.
func ChooseTable(problem string, tables []string) error {
	if len(tables) == 0 {
		return errors.New("the database has no tables")
	}
	return fmt.Errorf("%s; its tables are %s", problem, ShortList(tables))
}
