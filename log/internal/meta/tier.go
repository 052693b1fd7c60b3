package meta

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// The record types of tiered storage.
const (
	TypeTier      RecordType = 30
	TypeTierState RecordType = 31
	TypeTierPurge RecordType = 32
)

func init() {
	registerRecord(func() Record { return new(TierState) })
	registerRecord(func() Record { return new(TierPurge) })
	registerRequest[ExtendTier, any](idempotent)
	registerRequest[TrimTier, any](idempotent)
}

// TierState describes the part of a partition that is in the tier; a later one replaces it.
type TierState struct {
	Topic ID
	Index int32
	// Generation differs each time that tiering is switched on for the topic.
	Generation int32
	// Start is the log start offset that clients see, and the objects reach up to End. Both are
	// -1 until the leader of a partition that existed before tiering has reported its start.
	Start, End int64
	// Last is the ID of the latest object, or 0. It ends at End, unless Start equals End.
	Last uint64
	// LastEpoch is the leader epoch of the record before End, or -1 if that is unknown.
	LastEpoch int32
	// MaxMs is at least the highest timestamp in the objects.
	MaxMs int64
	// UploadedBytes counts all objects so far, and ExpiredBytes those known to be below Start.
	UploadedBytes, ExpiredBytes int64
	Tags                        []field.Tag
}

// Bytes returns the size of the objects between Start and End.
func (r *TierState) Bytes() int64 { return r.UploadedBytes - r.ExpiredBytes }

// Type implements Record.
func (*TierState) Type() RecordType { return TypeTierState }

func (r *TierState) encode(e *field.Encoder) {
	e.ID(r.Topic)
	e.Varint(int64(r.Index))
	e.Varint(int64(r.Generation))
	e.Varint(r.Start)
	e.Varint(r.End)
	e.Uvarint(r.Last)
	e.Varint(int64(r.LastEpoch))
	e.Varint(r.MaxMs)
	e.Varint(r.UploadedBytes)
	e.Varint(r.ExpiredBytes)
	e.Tags(r.Tags)
}

func (r *TierState) decode(d *field.Decoder) {
	r.Topic = d.ID()
	r.Index = int32(d.Ranged(0, maxPartitionIndex))
	r.Generation = d.Int32()
	r.Start = d.Varint()
	r.End = d.Varint()
	r.Last = d.Uvarint()
	r.LastEpoch = d.Int32()
	r.MaxMs = d.Varint()
	r.UploadedBytes = d.Varint()
	r.ExpiredBytes = d.Varint()
	r.Tags = d.Tags()
}

func (r *TierState) apply(b *batch) error {
	switch t := b.topic(r.Topic); {
	case t == nil || int(r.Index) > len(t.tiers) || int(r.Index) >= len(t.Partitions):
		return fmt.Errorf("%w: tiered partition %d of topic %s is out of range", ErrInvalidRecord, r.Index, r.Topic)
	case int(r.Index) == len(t.tiers):
		t.tiers = append(t.tiers, r)
	default:
		t.tiers[r.Index] = r
	}
	return nil
}

// Tier returns a partition's state in the tier, or nil if the topic is not tiered.
func (t *Topic) Tier(index int32) *TierState {
	if int(index) >= len(t.tiers) {
		return nil
	}
	return t.tiers[index]
}

// In returns the state that im has in r's place, or nil if that generation has ended.
func (r *TierState) In(im *Image) *TierState {
	if t := im.Topic(r.Topic); t != nil {
		if s := t.Tier(r.Index); s != nil && s.Generation == r.Generation {
			return s
		}
	}
	return nil
}

// TierLeader names the leader that asks for a change of a TierState.
type TierLeader struct {
	Partition               PartitionRef
	Generation, LeaderEpoch int32
}

// Leader returns the TierLeader of the partition in a leader epoch.
func (r *TierState) Leader(epoch int32) TierLeader {
	return TierLeader{PartitionRef{r.Topic, r.Index}, r.Generation, epoch}
}

// state returns a copy of the partition's TierState, unless the leader is deposed.
func (l TierLeader) state(im *Image) (*TierState, error) {
	p, err := l.Partition.find(im)
	if err != nil {
		return nil, err
	}
	s := im.Topic(p.Topic).Tier(p.Index)
	if s == nil || s.Leader(p.LeaderEpoch) != l {
		return nil, Errorf(kerr.NotLeaderForPartition, "leader epoch %d has ended", l.LeaderEpoch)
	}
	return new(*s), nil
}

// ExtendTier commits an object with the offsets [From, To). The response is nil or an *Error, but
// the leader reads the outcome from its image: a refused request may be the twin of a granted one.
type ExtendTier struct {
	Leader       TierLeader
	From, To     int64
	Object       uint64
	LastEpoch    int32
	MaxMs, Bytes int64
}

func (req ExtendTier) decide(c *Controller) (any, []Record, error) {
	s, err := req.Leader.state(c.image)
	if err != nil {
		return nil, nil, err
	}
	if req.From != s.End || req.To <= req.From {
		return nil, nil, Errorf(kerr.InvalidUpdateVersion, "offsets %d to %d do not continue the tier, which ends at %d", req.From, req.To, s.End)
	}
	s.End = req.To
	s.Last = req.Object
	s.Tags = withTag(s.Tags, tagAdopted, nil)
	s.LastEpoch = req.LastEpoch
	s.MaxMs = max(s.MaxMs, req.MaxMs)
	s.UploadedBytes += req.Bytes
	return nil, []Record{s}, nil
}

// TrimTier raises the log start offset of a tiered partition, and its End too if that is lower.
// The response is nil or an *Error.
type TrimTier struct {
	Leader TierLeader
	Start  int64
	// LastEpoch is the leader epoch of the record before Start. It counts only if End moves.
	LastEpoch    int32
	ExpiredBytes int64
}

func (req TrimTier) decide(c *Controller) (any, []Record, error) {
	s, err := req.Leader.state(c.image)
	if err != nil || req.Start < s.Start || req.Start == s.Start && req.ExpiredBytes == s.ExpiredBytes {
		return nil, nil, err
	}
	s.Start, s.ExpiredBytes = req.Start, req.ExpiredBytes
	if s.Start > s.End {
		s.End, s.LastEpoch = s.Start, req.LastEpoch
	}
	if s.Start == s.End {
		s.MaxMs, s.ExpiredBytes = -1, s.UploadedBytes
	}
	return nil, []Record{s}, nil
}

// TierPurge ends a generation of a topic, whose objects are then to be deleted. With Done, they are.
type TierPurge struct {
	Topic      ID
	Generation int32
	Done       bool
	Tags       []field.Tag
}

// Type implements Record.
func (*TierPurge) Type() RecordType { return TypeTierPurge }

func (r *TierPurge) encode(e *field.Encoder) {
	e.ID(r.Topic)
	e.Varint(int64(r.Generation))
	e.Bool(r.Done)
	e.Tags(r.Tags)
}

func (r *TierPurge) decode(d *field.Decoder) {
	r.Topic = d.ID()
	r.Generation = d.Int32()
	r.Done = d.Bool()
	r.Tags = d.Tags()
}

func (r *TierPurge) apply(b *batch) error {
	at, found := slices.BinarySearchFunc(b.purges, r, func(a, b *TierPurge) int {
		return cmp.Or(compareIDs(a.Topic, b.Topic), cmp.Compare(a.Generation, b.Generation))
	})
	switch {
	case r.Done && found:
		b.purges = slices.Concat(b.purges[:at], b.purges[at+1:])
	case !r.Done && !found:
		b.purges = slices.Insert(slices.Clip(b.purges), at, r)
		if t := b.topic(r.Topic); t != nil {
			t.tiers = nil
		}
	}
	return nil
}

// TierPurges returns the purges that are not done.
func (im *Image) TierPurges() iter.Seq[*TierPurge] { return slices.Values(im.purges) }
