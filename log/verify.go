package log

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/join"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// VerifyReport is the result of Verify, and Finding one of its entries. Both marshal to
// JSON.
type (
	VerifyReport = storage.VerifyReport
	Finding      = storage.Finding
)

// Verify checks all topics and metadata in a data directory without changing it. It fails
// if dir is in use or is not a data directory. Damage is a finding, not an error.
func Verify(ctx context.Context, dir string) (VerifyReport, error) {
	return verify(ctx, vfs.OS(), dir, nil)
}

// VerifyWithTier is Verify that also reads all objects of the tiered topics, unless store is nil. It
// fails if the store does not answer, or is not the cluster's tier.
func VerifyWithTier(ctx context.Context, dir string, store TierStore) (VerifyReport, error) {
	return verify(ctx, vfs.OS(), dir, store)
}

func verify(ctx context.Context, fsys vfs.FS, dir string, store TierStore) (VerifyReport, error) {
	return storage.VerifyDir(ctx, fsys, dir, func(r *VerifyReport) error {
		if err := join.Verify(fsys, dir); err != nil {
			r.Add(Finding{Kind: storage.Damaged, File: join.File, What: err.Error(), Do: "restore that file from a backup, or join again with an empty data directory"})
		}
		found, err := raftlog.Verify(fsys, path.Join(dir, metadataDir))
		if err != nil {
			return fmt.Errorf("verify metadata: %w", err)
		}
		r.Bytes += found.Bytes
		r.MetadataEntries = found.Entries
		_, err = fsys.Stat(path.Join(dir, join.Dir))
		intact, clustered := true, err == nil
		for _, f := range found.Faults {
			if clustered {
				f = f.InCluster()
			}
			finding := metadataFinding(f)
			intact = intact && finding.Kind != storage.Damaged
			r.Add(finding)
		}
		switch {
		case found.Image != nil:
			compareMetadata(r, found.Image)
		case intact && (r.Clean || len(r.Held) > 0):
			f := raftlog.Fault{Kind: raftlog.Damaged, What: "the metadata is missing", Do: "restore that directory as a whole from a backup made while the node was stopped"}
			if clustered {
				f = f.InCluster()
			}
			r.Add(metadataFinding(f))
		case intact:
			r.Add(Finding{Kind: storage.Unfinished, File: metadataDir, What: "there is no metadata yet", Do: "nothing: the next start creates it"})
		}
		return verifyTier(ctx, store, found.Image, r)
	})
}

// verifyTier checks the objects that im names, or notes that it cannot. Both store and im may be nil.
func verifyTier(ctx context.Context, store TierStore, im *meta.Image, r *VerifyReport) error {
	switch {
	case store != nil && im != nil:
		if err := tier.Verify(ctx, store, im, r); err != nil {
			return fmt.Errorf("verify the tier: %w", err)
		}
	case store != nil:
		r.Add(Finding{Kind: storage.Unknown, File: metadataDir, What: "the tier was not checked, because that needs the metadata", Do: "repair that first, or check another node's directory"})
	}
	return nil
}

// metadataFinding converts a metadata fault to a Finding.
func metadataFinding(f raftlog.Fault) Finding {
	kinds := map[raftlog.Kind]string{
		raftlog.Damaged: storage.Damaged, raftlog.Newer: storage.Damaged,
		raftlog.Replaceable: storage.CacheDamaged, raftlog.Unknown: storage.Unknown,
	}
	return Finding{Kind: kinds[f.Kind], File: path.Join(metadataDir, f.File), Position: f.Position, What: f.What, Do: f.Do}
}

// compareMetadata reports differences between the metadata and the partition directories.
// Some are normal after a crash: topics are created and deleted in the metadata first.
func compareMetadata(r *VerifyReport, im *meta.Image) {
	r.Topics = im.TopicCount()
	if id := r.Identity.ClusterID; id != [16]byte{} && im.ClusterID() != id && !im.ClusterID().IsZero() {
		r.Add(Finding{Kind: storage.Damaged, File: metadataDir, What: fmt.Sprintf("it belongs to cluster %s, the data directory to %s", im.ClusterID(), meta.ID(id)),
			Do: "one of them was copied here: restore both from one backup"})
		return
	}
	held := map[storage.TopicPartition]bool{}
	for _, tp := range r.Held {
		held[tp] = true
		if im.Partition(tp.TopicID, tp.Partition) != nil {
			continue
		}
		f := Finding{Kind: storage.Unknown, Partition: tp.String(), File: partitionDir(tp), What: "the metadata knows no such partition, nor that it was deleted",
			Do: "if its records are missed, restore the metadata that knows it; else nothing: the next start moves it to quarantine/"}
		if im.Removed(tp.TopicID) {
			f.Kind = storage.Unfinished
			f.What = "its topic was deleted"
			f.Do = "nothing: the next start removes it"
		}
		r.Add(f)
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if tp := (storage.TopicPartition{TopicID: t.ID, Partition: p.Index}); !held[tp] && hasLocalReplica(r, p) {
				r.Add(missingPartition(t.Name, tp, p, r.Identity.NodeID))
			}
		}
	}
}

func partitionDir(tp storage.TopicPartition) string { return path.Join("topics", tp.String()) }

// hasLocalReplica reports whether a replica of p is assigned to this directory.
func hasLocalReplica(r *VerifyReport, p *meta.Partition) bool {
	return slices.ContainsFunc(p.Replicas, func(replica meta.Replica) bool { return replica.Directory == r.Identity.DirectoryID })
}

// missingPartition reports a missing directory, which is damage if it was ever opened and
// no other replica has all its records.
func missingPartition(topic string, tp storage.TopicPartition, p *meta.Partition, node int32) Finding {
	f := Finding{Kind: storage.Unfinished, Partition: tp.String(), File: partitionDir(tp),
		What: fmt.Sprintf("topic %q has no directory for its partition %d, which is new", topic, tp.Partition),
		Do:   "nothing: the next start creates it"}
	switch {
	case !p.Opened():
	case slices.ContainsFunc(p.Nodes(), func(other int32) bool { return other != node && p.Complete(other) }):
		f.What = fmt.Sprintf("topic %q has no directory for its partition %d", topic, tp.Partition)
		f.Do = "nothing: the next start copies it from another node"
	default:
		f.Kind = storage.Damaged
		f.What = fmt.Sprintf("the directory of partition %d of topic %q is missing", tp.Partition, topic)
		f.Do = "restore it from a backup; without it the partition stays out of service, and the node's log says how to have it begin empty"
	}
	return f
}
