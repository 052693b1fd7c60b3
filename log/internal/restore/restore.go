// Package restore fills an empty data directory from a backup in the tier. A node that opens it is
// the old cluster at one instant, as after a power failure.
//
//	plan, err := restore.NewPlan(ctx, options) // only reads
//	err = plan.Run(ctx)
package restore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

const (
	progressInterval = 10 * time.Second
	// syncInterval lets the disk work during the download, rather than only when a log closes.
	syncInterval = 100 * time.Millisecond
)

// Options configures a Plan; see log.RestoreOptions.
type Options struct {
	FS vfs.FS
	// MetadataDir is an entry of Dir.
	Dir, MetadataDir string
	Store            tier.Store
	Cluster          string
	At               time.Time
	Topics           topicname.Patterns
	ReadOnly, Adopt  bool
	Progress         func(text string)
}

// Summary is log.RestorePlan.
type Summary struct {
	ClusterID          string
	Time, Oldest       time.Time
	Topics, Partitions int
	Bytes              int64
	Warnings           []string
	TopicNames         []string
}

// Plan is the restore of one backup.
//
// Copying the logs and letting the coordinators recover would be simpler. But a producer can outlive
// the disks, and would then commit what the backup has of one transaction as a part of a later one.
//
//  1. Every open transaction ends as its coordinator had decided, and no transactional ID survives.
//  2. The store is unchanged until the whole backup has been read and verified.
//  3. No node opens the directory before the last step, and the next restore discards its contents.
type Plan struct {
	Summary

	o        Options
	backups  *tier.Backups
	names    []tier.BackupName // of all backups
	manifest *tier.Manifest
	claim    *tier.ClaimPlan
	copied   atomic.Int64 // bytes
}

// NewPlan chooses a backup, and checks that all its objects exist.
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	if o.Adopt && o.ReadOnly {
		return nil, errors.New("only the tier's owner can adopt objects: leave out --adopt or --tier-read-only")
	}
	if err := o.Topics.Check(); err != nil {
		return nil, err
	}
	if _, err := storage.CheckRestorable(o.FS, o.Dir, o.MetadataDir); err != nil {
		return nil, err
	}
	p := &Plan{o: o}
	if err := p.choose(ctx); err != nil {
		return nil, err
	}
	if err := p.selectTopics(ctx); err != nil {
		return nil, err
	}
	missing, err := p.backups.Missing(ctx, p.manifest)
	if err != nil {
		return nil, err
	}
	for t := range p.manifest.Image.Topics() {
		for _, part := range t.Partitions {
			if err := missing[refOf(part)]; err != nil {
				return nil, p.damaged(ctx, refOf(part), err)
			}
			p.Bytes += p.manifest.Chains[refOf(part)].Bytes
		}
		if !t.Internal {
			p.Topics++
			p.TopicNames = append(p.TopicNames, t.Name)
			p.Partitions += len(t.Partitions)
		}
	}
	if err := p.planClaim(ctx); err != nil {
		return nil, err
	}
	for _, f := range p.claim.Findings {
		if f.Missing || !o.ReadOnly { // a drill leaves newer objects to their owner
			p.Warnings = append(p.Warnings, f.Text)
		}
	}
	return p, nil
}

// Run carries out the plan, once.
func (p *Plan) Run(ctx context.Context) error {
	if !p.o.ReadOnly {
		if err := p.awaitSilence(ctx); err != nil {
			return err
		}
	}
	lock, err := storage.BeginRestore(p.o.FS, p.o.Dir, p.o.MetadataDir)
	if err != nil {
		return err
	}
	if err := p.write(ctx); err != nil {
		return errors.Join(err, lock.Close())
	}
	return storage.FinishRestore(p.o.FS, p.o.Dir, lock)
}

// awaitSilence fails if the old cluster runs. It may also have run until after the plan was made.
func (p *Plan) awaitSilence(ctx context.Context) error {
	p.o.Progress(fmt.Sprintf("checking for %v that the old cluster has stopped", p.claim.Wait))
	if err := tier.AwaitSilence(ctx, p.o.Store, p.manifest.Image.ClusterID()); err != nil {
		return err
	}
	names, err := p.backups.List(ctx)
	if err != nil {
		return err
	}
	if name, _ := chooseBackup(names, p.o.At); name != p.manifest.BackupName {
		return errors.New("the old cluster has changed its backups meanwhile: run the restore again")
	}
	return p.planClaim(ctx)
}

func (p *Plan) planClaim(ctx context.Context) (err error) {
	var adopt tier.LastBatch
	if p.o.Adopt {
		adopt = p.lastHeader
	}
	p.claim, err = tier.PlanClaim(ctx, p.o.Store, p.manifest.Image, adopt)
	return err
}

// lastHeader is a tier.LastBatch that reads the backup.
func (p *Plan) lastHeader(ctx context.Context, ref meta.PartitionRef, below int64) (header []byte, err error) {
	err = p.read(ctx, ref, func(batches []byte) error {
		for len(batches) > 0 {
			h, _ := record.ParseHeader(batches) // the read has checked it
			if h.BaseOffset < below {
				header = append(header[:0], batches[:record.HeaderSize]...)
			}
			batches = batches[h.Size():]
		}
		return nil
	})
	return header, err
}

func (p *Plan) write(ctx context.Context) error {
	disk, err := storage.Open(storage.Options{
		FS: p.o.FS, Dir: p.o.Dir, ClusterID: p.manifest.Image.ClusterID(), Entries: []string{storage.RestoringFile},
		Policy: storage.Interval, SyncInterval: syncInterval,
	})
	if err != nil {
		return err
	}
	node := meta.Replica{NodeID: disk.Identity().NodeID, Directory: disk.Identity().DirectoryID}
	im, err := p.manifest.Image.Restored(node)
	if err == nil {
		stop := p.showProgress(ctx)
		err = p.writePartitions(ctx, disk)
		stop()
	}
	if err != nil {
		return errors.Join(err, disk.CloseUnused())
	}
	if err := disk.Close(im.Broker(node.NodeID).Epoch); err != nil {
		return err
	}
	if im, err = p.settleOwner(ctx, im); err != nil {
		return fmt.Errorf("claim the tier: %w", err)
	}
	return raftlog.Create(p.o.FS, path.Join(p.o.Dir, p.o.MetadataDir), node.Directory, im)
}

// settleOwner returns an image that owns the tier, or for a drill one that does not.
func (p *Plan) settleOwner(ctx context.Context, im *meta.Image) (*meta.Image, error) {
	if p.o.ReadOnly {
		return im.Disowned()
	}
	p.o.Progress("claiming the tier, and waiting until no earlier owner can write to it")
	marker, err := tier.Claim(ctx, p.o.Store, im)
	if err != nil {
		return nil, err
	}
	return im.Claimed(meta.ClaimTier{Marker: marker, Adopted: p.claim.Adopted})
}

func (p *Plan) showProgress(ctx context.Context) (stop func()) {
	p.copied.Store(0)
	p.o.Progress("downloading")
	ctx, cancel := context.WithCancel(ctx)
	var showing sync.WaitGroup
	showing.Go(func() {
		for wait.For(ctx, progressInterval) == nil {
			p.o.Progress(fmt.Sprintf("downloaded %s of up to %s", bytesize.Format(p.copied.Load()), bytesize.Format(p.Bytes)))
		}
	})
	return func() {
		cancel()
		showing.Wait()
	}
}
