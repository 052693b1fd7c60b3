package meta

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// Encodings of PebbleLog's values before framing. See docs/internals/metadata-log.md.

func entryKey(index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyEntry}, index)
}

func encodeHardState(s *raftpb.HardState) []byte {
	var e encoder
	e.uvarint(s.GetTerm())
	e.uvarint(s.GetVote())
	e.uvarint(s.GetCommit())
	return e.b
}

func decodeHardState(b []byte) (*raftpb.HardState, error) {
	d := decoder{b: b}
	term, vote, commit := d.uvarint(), d.uvarint(), d.uvarint()
	return &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}, d.err
}

func decodeSaves(b []byte) (uint64, error) {
	d := decoder{b: b}
	saves := d.uvarint()
	return saves, d.err
}

// severalMembers precedes a snapshot's members unless there is only one. A level 1 program
// reads it as no voters and an image of version 2, and asks for a newer program.
const severalMembers = "\x00\x02"

func encodeSnapshot(s *raftpb.Snapshot) []byte {
	var e encoder
	meta := s.GetMetadata()
	e.uvarint(meta.GetIndex())
	e.uvarint(meta.GetTerm())
	conf := meta.GetConfState()
	lists := [][]uint64{conf.GetVoters()}
	if HasSeveralMembers(conf) {
		e.b = append(e.b, severalMembers...)
		lists = append(lists, conf.GetLearners(), conf.GetVotersOutgoing(), conf.GetLearnersNext())
	}
	for _, list := range lists {
		encodeList(&e, list, e.uvarint)
	}
	return append(e.b, s.GetData()...)
}

func decodeSnapshot(b []byte) (*raftpb.Snapshot, error) {
	d := decoder{b: b}
	index, term := d.uvarint(), d.uvarint()
	list := func() []uint64 { return decodeList(&d, 1, d.uvarint) }
	var several bool
	d.b, several = bytes.CutPrefix(d.b, []byte(severalMembers))
	conf := &raftpb.ConfState{Voters: list()}
	if several {
		conf.Learners, conf.VotersOutgoing, conf.LearnersNext = list(), list(), list()
	}
	return &raftpb.Snapshot{Data: d.b, Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: conf}}, d.err
}

func encodeLogEntry(e *raftpb.Entry) []byte {
	var b encoder
	b.uvarint(e.GetTerm())
	b.uvarint(uint64(e.GetType()))
	return append(b.b, e.GetData()...)
}

func decodeLogEntry(index uint64, b []byte) (*raftpb.Entry, error) {
	d := decoder{b: b}
	term, kind := d.uvarint(), d.uvarint()
	if d.err != nil || kind > 1<<8 {
		return nil, fmt.Errorf("%w: entry %d", ErrCorrupt, index)
	}
	entry := &raftpb.Entry{Term: &term, Index: &index, Type: raftpb.EntryType(kind).Enum()}
	if len(d.b) > 0 {
		entry.Data = append([]byte(nil), d.b...)
	}
	return entry, nil
}
