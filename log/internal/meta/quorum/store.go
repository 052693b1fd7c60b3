package quorum

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/log/internal/meta"
)

// Store keeps a member's raft log. Reads see what was saved, synced or not.
type Store interface {
	raft.Storage
	// Save writes w atomically, and durably if w.Sync is set.
	Save(w Write) error
}

// Write is a change of a Store. Zero fields change nothing.
type Write struct {
	HardState *raftpb.HardState
	// Entries replace those from the first one's index on.
	Entries []*raftpb.Entry
	// Snapshot replaces the older one. It also replaces a log that lacks its last entry.
	Snapshot *raftpb.Snapshot
	// Compact drops the entries up to this index; 0 drops none.
	Compact uint64
	// History replaces the older one.
	History *History
	Sync    bool
}

// FirstWrite returns the write that initializes the log of a new cluster with these voters.
func FirstWrite(voters ...uint64) Write {
	one := uint64(1)
	return Write{
		HardState: &raftpb.HardState{Term: &one, Vote: new(uint64), Commit: &one},
		Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &one, Term: &one,
			ConfState: &raftpb.ConfState{Voters: voters}}},
		Sync: true,
	}
}

// ApplyTo applies w to the MemoryStorage from which a store serves raft's reads.
func (w Write) ApplyTo(to *raft.MemoryStorage) error {
	if w.HardState != nil {
		if err := to.SetHardState(w.HardState); err != nil {
			return err
		}
	}
	if w.Snapshot != nil {
		if err := rememberSnapshot(to, w.Snapshot); err != nil {
			return err
		}
	}
	if err := to.Append(w.Entries); err != nil {
		return err
	}
	if first, _ := to.FirstIndex(); w.Compact >= first {
		return to.Compact(w.Compact)
	}
	return nil
}

// ReplacesLog reports whether a log lacks the last entry of s. A deposed leader's log can reach
// beyond the snapshot that it receives, with entries that were never committed.
func ReplacesLog(log *raft.MemoryStorage, s *raftpb.Snapshot) bool {
	term, err := log.Term(s.GetMetadata().GetIndex())
	return err != nil || term != s.GetMetadata().GetTerm()
}

// rememberSnapshot stores s.
func rememberSnapshot(to *raft.MemoryStorage, s *raftpb.Snapshot) error {
	if ReplacesLog(to, s) {
		return to.ApplySnapshot(s)
	}
	_, err := to.CreateSnapshot(s.GetMetadata().GetIndex(), s.GetMetadata().GetConfState(), s.GetData())
	return err
}

// EntryRecords decodes the records of an entry.
func EntryRecords(e *raftpb.Entry) ([]meta.Record, error) {
	switch {
	case e.GetType() == raftpb.EntryConfChangeV2:
		return nil, nil
	case e.GetType() != raftpb.EntryNormal:
		return nil, fmt.Errorf("%w: entry %d has type %d: start a newer millrace", meta.ErrUnknownRecord, e.GetIndex(), e.GetType())
	case len(e.GetData()) == 0:
		return nil, nil // raft's no-op entry
	}
	records, err := meta.DecodeEntry(e.GetData())
	if err != nil {
		return nil, fmt.Errorf("metadata log entry %d: %w", e.GetIndex(), err)
	}
	return records, nil
}

// HasSeveralMembers reports whether c names more than one voter or learner.
func HasSeveralMembers(c *raftpb.ConfState) bool {
	return len(c.GetVoters())+len(c.GetLearners())+len(c.GetVotersOutgoing()) > 1
}
