package meta

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// Cluster is the first record in a cluster's log.
type Cluster struct {
	ID   ID
	Tags []field.Tag
}

// TypeCluster identifies Cluster in the log.
const TypeCluster RecordType = 1

func init() { registerRecord(func() Record { return new(Cluster) }) }

// Type implements Record.
func (*Cluster) Type() RecordType { return TypeCluster }

func (r *Cluster) encode(e *field.Encoder) { e.ID(r.ID); e.Tags(r.Tags) }
func (r *Cluster) decode(d *field.Decoder) { r.ID = d.ID(); r.Tags = d.Tags() }

func (r *Cluster) apply(b *batch) error {
	if b.cluster != nil && b.cluster.ID != r.ID {
		return fmt.Errorf("%w: cluster %s becomes %s", ErrInvalidRecord, b.cluster.ID, r.ID)
	}
	b.cluster = r
	return nil
}

// Feature is the finalized level of a feature, such as millrace.version.
type Feature struct {
	Name  string
	Level int16
	Tags  []field.Tag
}

// TypeFeature identifies Feature in the log.
const TypeFeature RecordType = 2

func init() { registerRecord(func() Record { return new(Feature) }) }

// Type implements Record.
func (*Feature) Type() RecordType { return TypeFeature }

func (r *Feature) encode(e *field.Encoder) { e.Text(r.Name); e.Varint(int64(r.Level)); e.Tags(r.Tags) }
func (r *Feature) decode(d *field.Decoder) {
	r.Name = d.Text()
	r.Level = d.Int16()
	r.Tags = d.Tags()
}

func (r *Feature) apply(b *batch) error {
	b.features = treeSet(b.features, r.Name, r)
	return nil
}

// FeatureVersion is the feature whose level selects the cluster's record versions,
// internal formats, API ranges and inter-node protocol.
const FeatureVersion = "millrace.version"

// ClusterLevel is the first level at which a cluster can have more than one node.
const ClusterLevel = 2

// TierLevel is the first level with tiered storage.
const TierLevel = 3

// ShareLevel is the first level with share groups.
const ShareLevel = 3

// RecoveryLevel is the first level with one owner for the tier, backups and imports.
const RecoveryLevel = 4

// Level describes one level of millrace.version. It is the same on every node.
type Level struct {
	Number int16
	// Records are the record types that may be written, with the highest version of each.
	Records map[RecordType]uint16
	// Public lists the features that ApiVersions advertises, sorted by name. Min to Max
	// is the supported range, and Max is the finalized level.
	Public []FeatureRange
}

// levels lists all levels from 1. A released level never changes.
var levels = []Level{
	{
		Number: 1,
		Records: map[RecordType]uint16{TypeCluster: 1, TypeFeature: 1, TypeBroker: 1, TypeTopic: 1,
			TypeTopicRemoval: 1, TypePartition: 1, TypeConfig: 1, TypeProducerIDBlock: 1, TypeClientQuota: 1,
			TypeScramCredential: 1, TypeACL: 1, TypeGroupConfig: 1},
		Public: []FeatureRange{{Name: "group.version", Min: 0, Max: 1}, {Name: "transaction.version", Min: 0, Max: 2}},
	},
	{
		Number: ClusterLevel,
		Records: map[RecordType]uint16{TypeCluster: 1, TypeFeature: 1, TypeBroker: 2, TypeTopic: 1,
			TypeTopicRemoval: 1, TypePartition: 2, TypeConfig: 1, TypeProducerIDBlock: 1, TypeClientQuota: 1,
			TypeScramCredential: 1, TypeACL: 1, TypeGroupConfig: 1,
			TypeBrokerChange: 1, TypeNode: 1, TypeNodeRemoval: 1, TypeRecovery: 1, TypeAuthority: 1, TypeInvitation: 1,
		},
		Public: []FeatureRange{{Name: "group.version", Min: 0, Max: 1}, {Name: "transaction.version", Min: 0, Max: 2}},
	},
	{
		Number: TierLevel,
		Records: map[RecordType]uint16{TypeCluster: 1, TypeFeature: 1, TypeBroker: 2, TypeTopic: 1,
			TypeTopicRemoval: 1, TypePartition: 2, TypeConfig: 1, TypeProducerIDBlock: 1, TypeClientQuota: 1,
			TypeScramCredential: 1, TypeACL: 1, TypeGroupConfig: 1,
			TypeBrokerChange: 1, TypeNode: 1, TypeNodeRemoval: 1, TypeRecovery: 1, TypeAuthority: 1, TypeInvitation: 1,
			TypeTier: 1, TypeTierState: 1, TypeTierPurge: 1,
		},
		Public: []FeatureRange{{Name: "group.version", Min: 0, Max: 1}, {Name: "share.version", Min: 0, Max: 1}, {Name: "transaction.version", Min: 0, Max: 2}},
	},
	{
		Number: RecoveryLevel,
		Records: map[RecordType]uint16{TypeCluster: 1, TypeFeature: 1, TypeBroker: 2, TypeTopic: 1,
			TypeTopicRemoval: 1, TypePartition: 2, TypeConfig: 1, TypeProducerIDBlock: 1, TypeClientQuota: 1,
			TypeScramCredential: 1, TypeACL: 1, TypeGroupConfig: 1,
			TypeBrokerChange: 1, TypeNode: 1, TypeNodeRemoval: 1, TypeRecovery: 1, TypeAuthority: 1, TypeInvitation: 1,
			TypeTier: 2, TypeTierState: 1, TypeTierPurge: 1, TypeBackup: 1,
		},
		Public: []FeatureRange{{Name: "group.version", Min: 0, Max: 1}, {Name: "share.version", Min: 0, Max: 1}, {Name: "transaction.version", Min: 0, Max: 2}},
	},
}

// LatestLevel returns the highest level that this program supports.
func LatestLevel() int16 { return levels[len(levels)-1].Number }

// LevelOf looks up a level. Level 0, before bootstrap, is treated as level 1.
func LevelOf(number int16) (Level, bool) {
	i := slices.IndexFunc(levels, func(l Level) bool { return l.Number == max(number, 1) })
	if i < 0 {
		return Level{}, false
	}
	return levels[i], true
}

// SupportedFeatures returns the ranges that this program's brokers register with.
func SupportedFeatures() []FeatureRange {
	return []FeatureRange{{Name: FeatureVersion, Min: 1, Max: LatestLevel()}}
}

// checkWritable rejects records that a program at the image's level could not read.
func checkWritable(im *Image, records []Record) error {
	level, _ := LevelOf(im.Feature(FeatureVersion))
	for _, r := range records {
		if versionOf(r) > level.Records[r.Type()] {
			first := slices.IndexFunc(levels, func(l Level) bool { return versionOf(r) <= l.Records[r.Type()] })
			return Errorf(kerr.UnsupportedVersion, `this change needs a higher %s than %d: run "millrace cluster finalize %d" first`,
				FeatureVersion, level.Number, first+1)
		}
	}
	return nil
}

func (req FinalizeFeature) decide(c *Controller) (any, []Record, error) {
	current := c.image.Feature(req.Name)
	switch {
	case req.Name != FeatureVersion:
		return nil, nil, Errorf(kerr.FeatureUpdateFailed, "no feature %q: only %s can be finalized", req.Name, FeatureVersion)
	case req.Level < current:
		return nil, nil, Errorf(kerr.InvalidUpdateVersion, "%s is finalized at %d and cannot be downgraded", req.Name, current)
	case req.Level > LatestLevel():
		return nil, nil, Errorf(kerr.InvalidUpdateVersion, "%s %d is unknown here: the latest is %d", req.Name, req.Level, LatestLevel())
	}
	for b := range c.image.Brokers() {
		i := slices.IndexFunc(b.Features, func(f FeatureRange) bool { return f.Name == req.Name })
		if i < 0 || b.Features[i].Max < req.Level {
			return nil, nil, Errorf(kerr.InvalidUpdateVersion, "node %d cannot run at %s %d: upgrade it first", b.NodeID, req.Name, req.Level)
		}
	}
	for n := range c.image.Nodes() {
		if c.image.Broker(n.NodeID) == nil && req.Level > current {
			return nil, nil, Errorf(kerr.InvalidUpdateVersion, "node %d has joined but never started, so its version is unknown: start or retire it first", n.NodeID)
		}
	}
	if req.Level == current || req.ValidateOnly {
		return nil, nil, nil
	}
	c.report.info("feature level finalized", "feature", req.Name, "finalized", req.Level)
	return nil, []Record{&Feature{Name: req.Name, Level: req.Level}}, nil
}

// CheckLevel rejects a feature level that this program does not support.
func (im *Image) CheckLevel() error {
	level := im.Feature(FeatureVersion)
	if _, known := LevelOf(level); !known {
		return fmt.Errorf("%w: the cluster is finalized at %s %d, this program knows %d at most: start a newer millrace",
			ErrUnknownRecord, FeatureVersion, level, LatestLevel())
	}
	return nil
}
