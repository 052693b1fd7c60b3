package keyed

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/statestore"
)

// AuditFormats makes the engine check, before a run and in a plan, that no key still has a format that the program
// cannot read, because the program has dropped or replaced its migration. The state layout cannot show that, since it
// changes when a migration begins and not when it ends.
func AuditFormats(p *operators.Plan, m Migrator) {
	holds := p.Holds
	p.Holds = func(wanted [][]string) traits.HeldRows {
		rows := holds(wanted)
		return &formatAudit{rows, rows.(contract.NullFiller), m, map[int32]string{}}
	}
}

type formatAudit struct {
	traits.HeldRows
	filler     contract.NullFiller
	migrator   Migrator
	unreadable map[int32]string // by state partition: a stored format that the program cannot read
}

func (a *formatAudit) Columns() string { return a.HeldRows.Columns() + a.migrator.MigratesFrom() }

// ReadValue implements contract.ValueAudit.
func (a *formatAudit) ReadValue(e statestore.Entry) error {
	if !bytes.Equal(e.Key, formatsKey) {
		return nil
	}
	delete(a.unreadable, e.Partition)
	if e.Deleted() {
		return nil
	}
	record, err := e.Blob(statestore.Layout{Words: 1, Blobs: 1})
	if err != nil {
		return err
	}
	_, formats, err := parseFormats(record)
	for _, format := range formats {
		if a.migrator.Reads(format) != nil {
			a.unreadable[e.Partition] = format
		}
	}
	return err
}

func (a *formatAudit) Lack() *traits.Lack {
	if len(a.unreadable) == 0 {
		return a.HeldRows.Lack()
	}
	format := slices.Min(slices.Collect(maps.Values(a.unreadable)))
	return &traits.Lack{Text: fmt.Sprintf("some keys may still have the state {%s}, for which it has no Migrate (%s)", format, finishMigration)}
}

func (a *formatAudit) NullsFit() bool      { return len(a.unreadable) == 0 && a.filler.NullsFit() }
func (a *formatAudit) NullsWouldFit() bool { return len(a.unreadable) == 0 && a.filler.NullsWouldFit() }
