package shard

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// temporaryFlush is how far the end-of-input flush of temporary state has come.
//
// No run will resume temporary state, so the flush changes it permanently, and after an abort continues from its last
// commit. The flush has these parts, each of which ends with an epoch that leaves no steps:
//
//  1. MaxTime closes the windows.
//  2. Each silent operator, which has withheld its results so far, in turn scans its state and emits its table.
//
// The rows of one scan may fill the table of a later silent operator. Finally the ledgers write the tables that they
// have held back.
type temporaryFlush struct {
	commit.NopParticipant
	silent  []*dsl.Node // the silent operators to scan, in order
	begun   bool        // an epoch of the flush has committed
	parts   int         // how many parts have ended
	scanned dataflow.ScanProgress
}

// scan returns the scan of the next epoch, if it has one.
func (f *temporaryFlush) scan() dataflow.Scan {
	if f.parts == 0 || f.parts > len(f.silent) {
		return dataflow.Scan{}
	}
	return dataflow.Scan{Node: f.silent[f.parts-1], From: f.scanned}
}

// scansFollow reports whether the scan of another operator follows the current part.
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
