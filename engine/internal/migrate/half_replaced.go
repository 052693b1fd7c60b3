package migrate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
)

// Releases a2684968 and 90e5ba2f replaced state in place, so a crash could leave a part of it. They marked such state as
// committed.Record.Replacing, which still makes the next run rebuild it.

// endReplacement drops the half-written state that belongs to no operator, and gives an interrupted rewind up. The
// positions moved only in a rewind's last commit, so the rebuild restores the state from before the rewind.
func endReplacement(_ context.Context, p *Pipeline) error {
	r := p.Record
	had, has := r.Names.Owners(dsl.Operator), p.names.Owners(dsl.Operator)
	for _, as := range slices.Sorted(maps.Keys(r.Layouts)) {
		if r.Replacing(as) && had[as] == "" && has[as] == "" && !slices.Contains(r.Dropped, as) {
			r.Dropped = append(r.Dropped, as)
		}
	}
	if r.Ledgers { // a release that deleted no dropped state may have filled the ledgers again
		r.Dropped = slices.DeleteFunc(r.Dropped, func(as string) bool { return as == ledger.StateName })
	}
	var old struct{ Rewinding *int64 }
	if err := p.Old(committed.EpochKey, &old); err != nil || old.Rewinding == nil {
		return err
	}
	to := "earliest"
	if *old.Rewinding != columnar.MinTime {
		to = time.UnixMicro(*old.Rewinding).UTC().Format(time.RFC3339Nano)
	}
	p.Warn(fmt.Sprintf("a rewind was interrupted, so a run rebuilds the state as it was before; if you still need that rewind, run %s", shell.Rewind(p.Plan.Graph.Name, to)))
	return nil
}
