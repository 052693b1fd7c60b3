package meta

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// tagFork holds the TierState at which a leader found a second history. It is a tag, since it is
// written at TierLevel too.
const tagFork = 100

func init() {
	registerRecord(func() Record { return new(Tier) })
	registerRequest[RecordTier, any](idempotent)
	registerRequest[AdvanceMarker, any](idempotent)
	registerRequest[NoteFork, any](idempotent)
}

// Tier identifies the cluster's object store by its marker objects. Package tier has the rules.
type Tier struct {
	// ID names the first marker, which has no number. Below RecoveryLevel it is the only one.
	ID ID
	// Chosen is the latest marker that the cluster may have written. Seen is the latest that a listing
	// has shown as the highest: Chosen or its predecessor.
	Chosen, Seen Marker
	// Claimed is the number of the last claim's marker, or 0.
	Claimed int64
	// Disowned means that only a claim makes the cluster the owner, whatever the markers are.
	Disowned bool
	Tags     []field.Tag
}

// Marker describes a numbered marker object. The zero value stands for the first marker.
type Marker struct {
	Number int64
	ID     ID
	// Index is that of the metadata when the marker was chosen, so nodes with a broker epoch up to it had started.
	Index int64
	// TimeMs is when it was chosen, and PeriodMs the time until the next.
	TimeMs, PeriodMs int64
}

// Period returns PeriodMs as a duration.
func (m Marker) Period() time.Duration { return time.Duration(m.PeriodMs) * time.Millisecond }

// Tier returns the cluster's tier, or nil if no node has recorded one.
func (im *Image) Tier() *Tier { return im.tier }

// Type implements Record.
func (*Tier) Type() RecordType { return TypeTier }

// Fork returns the state at which a leader has found a second history of a partition, or nil.
func (r *Tier) Fork() *TierState {
	record, _, _ := DecodeRecord(field.Find(r.Tags, tagFork))
	s, _ := record.(*TierState)
	return s
}

func (r *Tier) extended() bool { return r.Chosen.Number != 0 || r.Disowned }

func (r *Tier) encode(e *field.Encoder) {
	e.ID(r.ID)
	if r.extended() {
		for _, m := range []Marker{r.Chosen, r.Seen} {
			e.Varint(m.Number)
			e.ID(m.ID)
			e.Varint(m.Index)
			e.Varint(m.TimeMs)
			e.Varint(m.PeriodMs)
		}
		e.Varint(r.Claimed)
		e.Bool(r.Disowned)
	}
	e.Tags(r.Tags)
}

func (r *Tier) decode(d *field.Decoder) {
	r.ID = d.ID()
	if d.Extended {
		for _, m := range []*Marker{&r.Chosen, &r.Seen} {
			*m = Marker{d.Varint(), d.ID(), d.Varint(), d.Varint(), d.Varint()}
		}
		r.Claimed = d.Varint()
		r.Disowned = d.Bool()
		if !r.extended() {
			d.Fail("a tier in version 2 has no marker")
		}
	}
	r.Tags = d.Tags()
}

func (r *Tier) apply(b *batch) error {
	b.tier = r
	return nil
}

// RecordTier records the cluster's tier, unless it has one. The response is nil or an *Error.
type RecordTier struct{ ID ID }

func (req RecordTier) decide(c *Controller) (any, []Record, error) {
	if c.image.tier != nil {
		return nil, nil, nil
	}
	return nil, []Record{&Tier{ID: req.ID}}, nil
}

// AdvanceMarker chooses the next marker, or records that the chosen one was seen. A request that is
// out of date changes nothing, so the sender reads the outcome from its image.
type AdvanceMarker struct {
	Marker Marker
	Seen   bool
}

// Records returns the change that the request makes to im.
func (req AdvanceMarker) Records(im *Image) []Record {
	if im.tier == nil {
		return nil
	}
	next := *im.tier
	switch {
	case req.Seen && req.Marker == next.Chosen:
		next.Seen = req.Marker
	case !req.Seen && next.Chosen == next.Seen && req.Marker.Number == next.Seen.Number+1:
		next.Chosen = req.Marker
	default:
		return nil
	}
	return []Record{&next}
}

func (req AdvanceMarker) decide(c *Controller) (any, []Record, error) {
	return nil, req.Records(c.image), nil
}

// NoteFork records that a leader has found a second history, unless one is on record. With Gone it
// forgets that one. The response is nil or an *Error.
type NoteFork struct {
	Leader TierLeader
	Gone   bool
}

func (req NoteFork) decide(c *Controller) (any, []Record, error) {
	if c.image.tier == nil {
		return nil, nil, errNoTier
	}
	next := *c.image.tier
	if req.Gone {
		next.Tags = withTag(next.Tags, tagFork, nil)
		return nil, []Record{&next}, nil
	}
	s, err := req.Leader.state(c.image)
	if err != nil || next.Fork() != nil {
		return nil, nil, err
	}
	next.Tags = withTag(next.Tags, tagFork, AppendRecord(nil, s))
	return nil, []Record{&next}, nil
}

var errNoTier = Errorf(kerr.InvalidRequest, "this cluster has never had a tier: start every node with --tier")

// withTag returns a copy of tags in which a tag has that value, or is absent if that is nil.
func withTag(tags []field.Tag, number uint64, value []byte) []field.Tag {
	tags = slices.DeleteFunc(slices.Clone(tags), func(t field.Tag) bool { return t.Number == number })
	if value == nil {
		return tags
	}
	return append(tags, field.Tag{Number: number, Value: value})
}
