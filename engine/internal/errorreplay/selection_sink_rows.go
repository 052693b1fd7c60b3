package errorreplay

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/redrive"
)

// sinkRows is the part of a selection for rows that remote sinks have rejected.
type sinkRows struct {
	decoders redrive.RowDecoders
	equal    map[string]int // how many letters of the present topic have the same sink, epoch and row
}

// considerRow is consider for a letter without a source record. It reports whether the letter belongs to a remote sink.
func (s *selection) considerRow(l *deadletter.Letter) bool {
	sink, refusal := s.router.Sink(l.Node)
	if sink == nil {
		return false
	}
	if refusal == "" && !strings.HasPrefix(l.Row, "{") {
		refusal = "the letter does not hold the whole row"
	}
	if refusal != "" {
		s.refused.add("", l.Node, refusal, 1)
		return true
	}
	// A stream can have equal rows, and each must arrive, so equal letters within a topic get different IDs. But two
	// topics can both have the letter of one row, so the numbering restarts for each topic.
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %s", l.Node, l.Stamp.Epoch, l.Row))
	s.equal[string(sum[:12])]++
	id := fmt.Sprintf("%x-%d", sum[:12], s.equal[string(sum[:12])])
	switch {
	case s.chosen[id] != nil:
		s.chosen[id].letters++
	case s.book.Has(id):
	case len(s.records) >= s.options.MaxRecords || s.bytes >= s.options.MaxBytes:
		s.Left++
	default:
		q := &redrive.Request{Key: id, RecordID: id, Sink: l.Node, Epoch: l.Stamp.Epoch, Version: l.Stamp.Version}
		q.Record.Value, q.Record.Offset = []byte(l.Row), int64(len(s.records)) // the offset keeps the letters' order
		if err := s.decoders.Decode(sink, q.Record.Value); err != nil {
			s.refused.add("", l.Node, err.Error(), 1)
			break
		}
		s.decoders[sink].Flush()
		s.records[id], s.bytes = true, s.bytes+len(l.Row)
		l.Row, s.chosen[id] = "", &choice{q, nil, l, 1}
	}
	return true
}
