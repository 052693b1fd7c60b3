package storage

import (
	"github.com/millrace/millrace/log/internal/storage/segment"
	"github.com/millrace/millrace/log/record"
)

// publish shows the planned batches, which are in the file, to everyone. base is
// where the log ended before. Needs writing.
func (a *appender) publish(nowMs int64) (base int64) {
	cfg := a.log.cfg.Load()
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	base = a.log.end
	s := a.log.lastSegment()
	for i := range a.planned {
		p := &a.planned[i]
		a.log.apply(s, &p.header, p.marker, cfg.IndexInterval, nowMs)
	}
	a.log.producers.bound(cfg.MaxProducers)
	a.log.commit.appended(a.log.end)
	return base
}

// logState is the state that results from applying a log's batches in order.
type logState struct {
	end       int64
	producers producerTable
	txns      txnTable
}

// newLogState returns the state at offset end, given the producers there.
func newLogState(end int64, p producerTable) logState {
	st := logState{end: end, producers: p}
	st.txns.fromProducers(p)
	return st
}

// apply takes one batch that is in the segment's file, at its end, into all that
// is kept in memory. Recovery does the same. Needs mu.
func (st *logState) apply(s *logSegment, h *record.Header, marker record.Control, indexInterval, nowMs int64) {
	s.index.Add(h, s.Base, s.Size, indexInterval)
	s.Add(h.LastOffset()+1, int64(h.Size()), s.index.MaxMs, nowMs)
	st.end = h.LastOffset() + 1
	opened, ended := st.producers.apply(h, marker, nowMs)
	if opened {
		st.txns.open(h.ProducerID, h.BaseOffset)
	}
	if ended < 0 {
		return
	}
	stable := st.txns.close(ended, h.BaseOffset)
	if marker.Marker == record.Abort {
		s.index.Aborted = append(s.index.Aborted, segment.AbortedEntry{ProducerID: h.ProducerID, First: ended, Marker: h.BaseOffset, Stable: stable})
		s.Aborted++
	}
}
