package soak

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// fetchOutlives is how long a leader may still serve a fetch whose client has gone. A leader that stalls for
// longer is deposed.
const fetchOutlives = 10 * time.Second

// job is what the share group did with one offset. Each list is in the order of the events' ends.
type job struct {
	deliveries []*event
	acks       []*event // that succeeded, of any type
	attempts   []*event // accepts and rejects that were not refused
}

func (c *checker) shares(l *logFacts) {
	jobs := map[int64]job{}
	var unanswered []*event
	for _, e := range l.shares {
		if e.Share.Unanswered {
			unanswered = append(unanswered, e)
		}
		for _, s := range e.Share.Acquired {
			for at := s.From; at < s.To; at++ {
				j := jobs[at]
				j.deliveries = append(j.deliveries, e)
				jobs[at] = j
				c.v.counts["share deliveries"]++
			}
		}
		for _, a := range e.Share.Acks {
			j := jobs[a.Offset]
			if e.Share.Outcome == isCommitted {
				j.acks = append(j.acks, e)
			}
			if e.Share.Outcome != isAborted && (a.Type == kgo.AckAccept || a.Type == kgo.AckReject) {
				j.attempts = append(j.attempts, e)
			}
			jobs[a.Offset] = j
			c.v.counts["share acknowledgements "+string(e.Share.Outcome)]++
		}
	}
	for at, j := range jobs {
		c.staysFinished(l, at, j)
	}
	if len(l.finishes) > 0 {
		c.finishedWithCause(l, jobs, unanswered)
	}
}

// staysFinished: once an accept or a reject has succeeded, only a deposed leader delivers the record again. That
// is another node, where no acknowledgement of the record succeeds.
func (c *checker) staysFinished(l *logFacts, at int64, j job) {
	i := slices.IndexFunc(j.attempts, func(e *event) bool { return e.Share.Outcome == isCommitted })
	if i < 0 {
		return
	}
	first := j.attempts[i]
	revived := func(how string, e *event) {
		c.faultf("revived", "%s finished %d of %v on %s at %v, and %s %s it on %s at %v", first.Who, at, l.p, first.Share.Node, first.End, e.Who, how, e.Share.Node, e.End)
	}
	for _, e := range j.acks {
		if e.Begin > first.End || slices.Contains(j.attempts[i+1:], e) {
			revived("acknowledged", e)
		}
	}
	for _, e := range j.deliveries {
		switch {
		case e != first && e.Begin <= first.End:
		case e.Share.Node == first.Share.Node:
			revived("got", e)
		default:
			c.v.counts["share deliveries by deposed leaders"]++
		}
	}
}

// finishedWithCause: before the group's start passes a committed record, a consumer has accepted or rejected
// it, it was deleted, or it has reached the delivery limit. Deliveries are counted here, not taken from the node.
func (c *checker) finishedWithCause(l *logFacts, jobs map[int64]job, unanswered []*event) {
	sentAt := map[int64]time.Duration{}
	for _, e := range l.acks {
		sentAt[e.Append.Offset] = e.Begin
	}
	finishes := l.finishes
	for _, at := range c.duties(l, true) {
		i := slices.IndexFunc(finishes, func(e *event) bool { return e.Finished.Before > at })
		if i < 0 {
			return
		}
		finishes = finishes[i:]
		by := finishes[0].End
		deliveries := overlapping(jobs[at].deliveries, 0, by)
		switch {
		case overlapping(jobs[at].attempts, 0, by) > 0:
			c.v.counts["shared records accepted or rejected"]++
		case deliveries >= deliveryLimit:
			c.v.counts["shared records at the limit"]++
		case l.deletedBy(at, by):
			c.v.counts["shared records deleted"]++
		case deliveries+overlapping(unanswered, sentAt[at]-fetchOutlives, by) >= deliveryLimit:
			c.v.counts["shared records at the limit with unanswered fetches"]++
		default:
			c.faultf("dropped", "the share group had passed %d of %v at %v, after %d deliveries and without an accept or a reject", at, l.p, by, deliveries)
		}
	}
}

// deletedBy reports whether a request that began by the given time may have deleted an offset.
func (l *logFacts) deletedBy(at int64, by time.Duration) bool {
	return slices.ContainsFunc(l.deletes, func(e *event) bool {
		before := max(e.Delete.Before, e.Delete.Start)
		return e.Begin <= by && (at < before || before < 0)
	})
}

// overlapping counts the events that were under way at some time in a period.
func overlapping(events []*event, from, to time.Duration) (n int) {
	for _, e := range events {
		if e.End >= from && e.Begin <= to {
			n++
		}
	}
	return n
}
