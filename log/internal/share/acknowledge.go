package share

import (
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
)

// The types of an acknowledgement, as on the wire.
const (
	Gap     int8 = iota // the offset has no record
	Accept              // the record is processed
	Release             // deliver it again
	Reject              // never deliver it again
	Renew               // extend its lock (KIP-1222)
)

// Ack acknowledges the offsets from First to Last, with one type for all or one for each.
type Ack struct {
	First, Last int64
	Types       []int8
}

// CheckAcks returns INVALID_REQUEST unless a partition's acknowledgements are well-formed. renews is
// the request's flag IsRenewAck.
func CheckAcks(acks []Ack, renews bool) error {
	previous := int64(-1)
	for _, a := range acks {
		if a.First <= previous || a.Last < a.First {
			return meta.Errorf(kerr.InvalidRequest, "offsets %d to %d: acknowledgements must ascend and not overlap", a.First, a.Last)
		}
		if n := int64(len(a.Types)); n != 1 && n-1 != a.Last-a.First {
			return meta.Errorf(kerr.InvalidRequest, "offsets %d to %d have %d acknowledgement types: send one, or one per offset", a.First, a.Last, n)
		}
		for _, t := range a.Types {
			if t < Gap || t > Renew || t == Renew && !renews {
				return meta.Errorf(kerr.InvalidRequest, "offsets %d to %d have the acknowledgement type %d: send 0 to 3, or 4 with IsRenewAck", a.First, a.Last, t)
			}
		}
		previous = a.Last
	}
	return nil
}

// acknowledge applies all of acks or none. They have passed CheckAcks, and succeed when the ticket is durable.
func (m *machine) acknowledge(o owner, acks []Ack, now time.Duration) (ticket, error) {
	m.expire(now)
	defer m.tidy()
	for r, kind := range byType(acks) {
		if err := m.mayAcknowledge(o, r, kind); err != nil {
			return 0, err
		}
	}
	for r, kind := range byType(acks) {
		runs := m.within(r.First, r.Last)
		for i := range runs {
			m.apply(&runs[i], kind, now)
		}
	}
	return m.sync(), nil
}

func (m *machine) mayAcknowledge(o owner, acked Run, kind int8) error {
	switch {
	case acked.Last >= m.next && m.owns(o):
		return meta.Errorf(kerr.InvalidRequest, "offset %d has not been delivered: acknowledge only acquired records", acked.Last)
	case acked.Last >= m.next:
		return notLocked(acked.First, acked.Last)
	case kind == Renew && !m.settings.Renew:
		return meta.Errorf(kerr.InvalidRecordState, "the group does not allow renewing locks: set its share.renew.acknowledge.enable to true")
	}
	finished := acked.count()
	for _, r := range m.within(acked.First, acked.Last) {
		if r.owner != o {
			return notLocked(r.First, r.Last)
		}
		finished -= r.count()
	}
	if finished > 0 && kind != Gap {
		return notLocked(acked.First, acked.Last)
	}
	return nil
}

func notLocked(first, last int64) error {
	return meta.Errorf(kerr.InvalidRecordState, "the member does not hold the locks of offsets %d to %d: "+
		"if they have expired, acknowledge sooner or raise the group's share.record.lock.duration.ms", first, last)
}

func (m *machine) apply(r *run, kind int8, now time.Duration) {
	switch kind {
	case Gap:
		r.finished = true
	case Accept:
		r.finished = true
		m.counts.Accepted += r.count()
	case Reject:
		r.finished = true
		m.counts.Rejected += r.count()
	case Release:
		m.unlock(r)
		m.counts.Released += r.count()
	case Renew:
		r.deadline = now + m.settings.LockDuration
	}
}

// byType yields the ranges of acks that have one type.
func byType(acks []Ack) iter.Seq2[Run, int8] {
	return func(yield func(Run, int8) bool) {
		for _, a := range acks {
			first, kind := a.First, a.Types[0]
			for i, t := range a.Types {
				if t == kind {
					continue
				}
				if !yield(Run{First: first, Last: a.First + int64(i) - 1}, kind) {
					return
				}
				first, kind = a.First+int64(i), t
			}
			if !yield(Run{First: first, Last: a.Last}, kind) {
				return
			}
		}
	}
}
