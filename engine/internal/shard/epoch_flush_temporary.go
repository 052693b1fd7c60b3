package shard

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// temporaryFlush is how far the end-of-input flush of temporary state has come.
//
// No run will resume that state, so the flush changes it for good, and continues from its last commit after an
// abort. It has these parts, each of which ends with an epoch that leaves no steps:
//
//  1. MaxTime closes the windows.
//  2. Each silent operator in turn emits its table, which may fill that of a later one.
//
// The ledgers then write the tables that they have held.
type temporaryFlush struct {
	commit.NopParticipant
	silent  []*dsl.Node // those that wait for a scan
	begun   bool        // one of its epochs has committed
	parts   int         // that have ended
	scanned dataflow.ScanProgress
}

// scan returns the scan of the next epoch, if it has one.
func (f *temporaryFlush) scan() dataflow.Scan {
	if f.parts == 0 || f.parts > len(f.silent) {
		return dataflow.Scan{}
	}
	return dataflow.Scan{Node: f.silent[f.parts-1], From: f.scanned}
}

// scansFollow reports whether the present part is not the last.
func (f *temporaryFlush) scansFollow() bool { return f.parts < len(f.silent) }

// Committed implements commit.Participant.
func (f *temporaryFlush) Committed(_ context.Context, e *commit.Epoch) error {
	if !e.Acks.EndFlush || e.Tentative {
		return nil
	}
	f.begun, f.scanned = true, e.Acks.Scanned
	if len(e.Acks.Unfinished) == 0 {
		f.parts++
	}
	return nil
}
