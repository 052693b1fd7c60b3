package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// Encodings of a Log's values before framing. See docs/internals/metadata-log.md.

func entryKey(index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyEntry}, index)
}

func encodeHardState(s *raftpb.HardState) []byte {
	var e field.Encoder
	e.Uvarint(s.GetTerm())
	e.Uvarint(s.GetVote())
	e.Uvarint(s.GetCommit())
	return e.B
}

func decodeHardState(b []byte) (*raftpb.HardState, error) {
	d := field.Decoder{B: b}
	term := d.Uvarint()
	vote := d.Uvarint()
	commit := d.Uvarint()
	return &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}, d.Err
}

func decodeSaves(b []byte) (uint64, error) {
	d := field.Decoder{B: b}
	saves := d.Uvarint()
	return saves, d.Err
}

// severalMembers precedes a snapshot's members unless there is only one. A level 1 program
// reads it as no voters and an image of version 2, and asks for a newer program.
const severalMembers = "\x00\x02"

func encodeSnapshot(s *raftpb.Snapshot) []byte {
	var e field.Encoder
	meta := s.GetMetadata()
	e.Uvarint(meta.GetIndex())
	e.Uvarint(meta.GetTerm())
	conf := meta.GetConfState()
	lists := [][]uint64{conf.GetVoters()}
	if quorum.HasSeveralMembers(conf) {
		e.B = append(e.B, severalMembers...)
		lists = append(lists, conf.GetLearners(), conf.GetVotersOutgoing(), conf.GetLearnersNext())
	}
	for _, list := range lists {
		field.EncodeList(&e, list, e.Uvarint)
	}
	return append(e.B, s.GetData()...)
}

func decodeSnapshot(b []byte) (*raftpb.Snapshot, error) {
	d := field.Decoder{B: b}
	index, term := d.Uvarint(), d.Uvarint()
	list := func() []uint64 { return field.DecodeList(&d, 1, d.Uvarint) }
	var several bool
	d.B, several = bytes.CutPrefix(d.B, []byte(severalMembers))
	conf := &raftpb.ConfState{Voters: list()}
	if several {
		conf.Learners = list()
		conf.VotersOutgoing = list()
		conf.LearnersNext = list()
	}
	return &raftpb.Snapshot{Data: d.B, Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: conf}}, d.Err
}

func encodeLogEntry(e *raftpb.Entry) []byte {
	var b field.Encoder
	b.Uvarint(e.GetTerm())
	b.Uvarint(uint64(e.GetType()))
	return append(b.B, e.GetData()...)
}

func decodeLogEntry(index uint64, b []byte) (*raftpb.Entry, error) {
	d := field.Decoder{B: b}
	term, kind := d.Uvarint(), d.Uvarint()
	if d.Err != nil || kind > 1<<8 {
		return nil, fmt.Errorf("%w: entry %d", meta.ErrCorrupt, index)
	}
	entry := &raftpb.Entry{Term: &term, Index: &index, Type: raftpb.EntryType(kind).Enum()}
	if len(d.B) > 0 {
		entry.Data = append([]byte(nil), d.B...)
	}
	return entry, nil
}
