package meta

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

const (
	// ClaimStep divides the number of every claim's marker. No owner replaces its marker that often, so
	// the quotient counts claims.
	ClaimStep = 1 << 40
	// maxMissedClaims keeps leader epochs within their 31 bits, whatever number a store shows.
	maxMissedClaims = 256
	// tagAdopted marks a TierState whose last object was adopted.
	tagAdopted = 100
)

func init() {
	registerRequest[ClaimTier, any](idempotent)
	registerRequest[DisownTier, any](idempotent)
}

// ClaimTier makes the cluster the owner of its tier. The response is nil or an *Error.
type ClaimTier struct {
	// Marker has been the highest for so long that no other cluster writes any more.
	Marker Marker
	// Adopted has the states of the partitions whose chains grow by another owner's objects.
	Adopted []*TierState
	// Shortened has those of the partitions that upload records again, since their last objects are missing.
	Shortened []*TierState
}

func (req ClaimTier) decide(c *Controller) (any, []Record, error) {
	records, err := req.records(c.image)
	return nil, records, err
}

// records skips the leader epochs and producer IDs that earlier owners may have used, also those
// that began with a claim of which im knows nothing.
func (req ClaimTier) records(im *Image) ([]Record, error) {
	switch {
	case im.tier == nil:
		return nil, errNoTier
	case req.Marker.Number == im.tier.Claimed:
		return nil, nil // a retry
	case req.Marker.Number <= im.tier.Chosen.Number:
		return nil, Errorf(kerr.InvalidUpdateVersion, "a later claim of the tier has overtaken this one")
	}
	claims := min(req.Marker.Number/ClaimStep-im.tier.Claimed/ClaimStep, maxMissedClaims)
	records := []Record{
		&Tier{ID: im.tier.ID, Chosen: req.Marker, Seen: req.Marker, Claimed: req.Marker.Number, Tags: withTag(im.tier.Tags, tagFork, nil)},
		&ProducerIDBlock{Next: im.NextProducerID() + claims*skippedProducerIDs},
	}
	for _, s := range req.Shortened {
		if was := s.In(im); was != nil && was.Start < was.End {
			next := *s
			next.Start, next.End = was.Start, max(s.End, was.Start)
			records = append(records, &next)
		}
	}
	adoptedEpochs := map[PartitionRef]int32{}
	for _, s := range req.Adopted {
		if was := s.In(im); was != nil && was.End < s.End {
			next := *s
			next.Start = max(s.Start, was.Start)
			next.Tags = withTag(was.Tags, tagAdopted, []byte{1})
			records = append(records, &next)
			adoptedEpochs[PartitionRef{s.Topic, s.Index}] = s.LastEpoch
		}
	}
	for t, p := range partitionsOf(im) {
		records = appendChange(records, revise(im, t, p, func(r *revision) {
			r.LeaderEpoch = max(r.LeaderEpoch, adoptedEpochs[PartitionRef{t.ID, p.Index}]) + int32(claims)*skippedEpochs
			r.restart = true
		}))
	}
	return records, nil
}

// Claimed returns the image after a claim, for a directory that no node has open.
func (im *Image) Claimed(req ClaimTier) (*Image, error) {
	records, err := req.records(im)
	if err != nil {
		return nil, err
	}
	return im.Apply(im.Index(), records)
}

// Adopted reports whether the last object is another owner's, so that its producers are not this cluster's.
func (r *TierState) Adopted() bool { return field.Find(r.Tags, tagAdopted) != nil }

// DisownTier sets Tier.Disowned, unless the tier has been claimed again. The response is nil.
type DisownTier struct{ Claimed int64 }

func (req DisownTier) decide(c *Controller) (any, []Record, error) {
	if c.image.tier == nil || c.image.tier.Claimed != req.Claimed {
		return nil, nil, nil
	}
	return nil, c.image.tier.disowned(), nil
}

// Disowned returns an image that only a claim makes the owner of its tier.
func (im *Image) Disowned() (*Image, error) {
	if im.tier == nil {
		return nil, errNoTier
	}
	return im.Apply(im.Index(), im.tier.disowned())
}

func (r *Tier) disowned() []Record {
	next := *r
	next.Disowned = true
	return []Record{&next}
}
