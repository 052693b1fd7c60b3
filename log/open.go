package log

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/join"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/route"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/txn"
)

// metadataDir is where the metadata log lives in the data directory.
const metadataDir = "metadata"

// Open creates or recovers the data directory, locks it, and returns a node ready for
// Sessions. Call Listen or Serve to accept connections. ctx bounds only Open itself.
// A member of a cluster waits until it reaches a majority of the voters, and a new node with
// seeds until it has a cluster; see ClusterOptions.Waiting.
//
// It fails if the directory is locked, has a newer format, belongs to another cluster or
// node, or contains unknown files, and with ErrMetadataDamaged if the metadata is corrupt.
func Open(ctx context.Context, opts Options) (*Node, error) {
	if err := opts.validate(); err != nil {
		return nil, fmt.Errorf("log options: %w", err)
	}
	given := opts.NodeID
	opts.setDefaults()
	n := &Node{opts: opts, failure: make(chan error, 1)}
	if err := n.membership.guard(ctx, func(ctx context.Context) error { return n.open(ctx, given) }); err != nil {
		closeErr := n.Close(ctx)
		if errors.Is(closeErr, ErrFailed) { // err already has the cause
			closeErr = nil
		}
		return nil, errors.Join(err, closeErr)
	}
	n.opened.Store(true)
	if level := n.meta.Image().Feature(meta.FeatureVersion); level < meta.ShareLevel { // their clients only see missing API keys
		opts.Logger.Info(`share groups and tiered storage are off at this feature level: once you need no downgrade, run "millrace cluster finalize"`, "feature_level", level)
	} else if level < meta.RecoveryLevel && opts.Tier != nil && !opts.TierReadOnly {
		opts.Logger.Info(`at this feature level a copy of the cluster can delete from its tier: once you need no downgrade, run "millrace cluster finalize"`, "feature_level", level)
	}
	if n.peers != nil {
		n.serveOffsets()
	}
	return n, nil
}

// open starts the components from the bottom up. Close stops those that were started.
func (n *Node) open(ctx context.Context, nodeID int32) error {
	fatal := n.fatalOnce()
	policy, err := storage.ParseSyncPolicy(string(n.opts.Sync))
	if err != nil {
		return err
	}
	journal, err := storage.ParseJournalMode(string(n.opts.Journal))
	if err != nil {
		return err
	}
	disk := storage.Options{
		FS: n.opts.FS, Dir: n.opts.DataDir, NodeID: nodeID, Entries: []string{metadataDir, join.Dir},
		Policy: policy, SyncInterval: n.opts.SyncInterval, Journal: journal, JournalFileBytes: n.opts.journalFileBytes,
		CleanerInterval:       n.opts.CompactionInterval,
		CleanerBytesPerSecond: n.opts.CompactionBytesPerSecond, CleanerMemory: n.opts.CompactionMemory, Fatal: fatal, Logger: n.opts.Logger,
	}
	budgetOpenFiles(vfs.MaxOpenFiles(), &n.opts, &disk)
	if err := n.membership.open(ctx, n, &disk); err != nil {
		return err
	}
	n.disk, err = storage.Open(disk)
	if err != nil {
		return fmt.Errorf("open data directory %s: %w", n.opts.DataDir, err)
	}
	held, err := n.disk.Partitions()
	if err != nil {
		return fmt.Errorf("open data directory %s: %w", n.opts.DataDir, err)
	}
	identity := n.disk.Identity()
	n.opts.NodeID = identity.NodeID
	if n.peers, err = n.membership.connect(identity, &n.opts.Cluster, fatal); err != nil {
		return err
	}
	if err := vfs.CheckCacheID(n.opts.FS, n.opts.DataDir); err != nil && n.peers != nil && policy != storage.Always {
		n.opts.Logger.Warn("every crash of this process will count as a power cut, after which its replicas cannot lead until they have caught up", "sync", string(n.opts.Sync), "reason", err)
	}
	n.meta, err = n.membership.openMetadata(ctx, host.Options{
		FS: n.opts.FS, Dir: path.Join(n.opts.DataDir, metadataDir),
		ClusterID: identity.ClusterID, Directory: identity.DirectoryID, Used: len(held) > 0,
		DefaultPartitions: n.opts.DefaultPartitions, DefaultReplicas: n.opts.defaultReplicas, MaxPartitions: n.opts.MaxPartitions,
		Peers: n.peers, Joined: n.membership.joined(), Waiting: n.opts.Cluster.Waiting, Timing: n.opts.Cluster.timing,
		Logger: n.opts.Logger, Fatal: fatal,
	})
	if err != nil {
		return fmt.Errorf("open metadata: %w", err)
	}
	if err := n.membership.announce(ctx, n.meta, n.opts.Cluster.Waiting); err != nil {
		return err
	}
	if err := n.recordBackupSettings(ctx); err != nil { // before any backup can expire
		return err
	}
	n.replicas, err = replica.Open(ctx, replica.Options{
		Disk: n.disk, Meta: n.meta, NodeID: n.opts.NodeID, Rack: n.opts.Cluster.Rack, SyncPolicy: string(n.opts.Sync), Logger: n.opts.Logger,
		RetentionInterval: n.opts.RetentionInterval, Peers: n.peers, ClockTrusted: n.clockTrusted, MaxLag: n.opts.Cluster.maxLag,
		TierCacheBytes: n.opts.tierCacheBytes,
		ScrubRate:      n.opts.scrubRate, ScrubInterval: n.opts.scrubInterval, Tier: n.opts.Tier, TierReadOnly: n.opts.TierReadOnly,
	})
	if err != nil {
		return fmt.Errorf("open partitions: %w", err)
	}
	if err := n.startHeartbeats(ctx); err != nil {
		return err
	}
	n.openCoordinators()
	if err := n.openBroker(); err != nil {
		return err
	}
	if err := n.followMetadata(ctx); err != nil {
		return err
	}
	if member := n.membership.member; member != nil {
		return member.AwaitFormation(ctx, n.meta)
	}
	return nil
}

// fatalOnce returns a callback that reports the first disk failure to Options.Fatal.
// Another goroutine takes the partitions offline, since they may be waiting for the caller.
func (n *Node) fatalOnce() func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() {
			if _, ok := errors.AsType[*peer.Rejection](err); ok {
				n.opts.Logger.Error("the cluster has rejected this node: writes are no longer acknowledged", "error", err)
			} else {
				n.opts.Logger.Error("the node has failed: writes are no longer acknowledged; stop the process, check the disk, then restart", "error", err)
			}
			n.failed.Store(&err)
			n.failure <- err
			if n.opts.Fatal != nil {
				n.opts.Fatal(err)
			}
		})
	}
}

func (n *Node) openCoordinators() {
	n.driver = core.NewDriver(core.DriverOptions{})
	topics := func() coord.Topics { return topicsView{n.meta.Image()} }
	groups := n.opts.Groups.config(n.opts.groups)
	groups.OffsetsRetention = n.opts.OffsetsRetention
	if n.opts.TierReadOnly { // a drill keeps all that its backup has
		groups.OffsetsRetention = -1
	}
	txns := n.opts.Transactions.config()
	if n.peers != nil {
		groups.Clock, txns.Clock = &n.clock, &n.clock
	}
	n.groups = group.NewCoordinator(group.Options{
		Partitions: meta.InternalPartitions, Driver: n.driver, Topics: topics, Config: groups, Logger: n.opts.Logger,
	})
	view := route.ViewOptions{
		NodeID: n.opts.NodeID, Meta: n.meta, Logger: n.opts.Logger,
		SessionTimeout: n.opts.Cluster.timing.WithDefaults().SessionTimeout,
	}
	if n.peers != nil { // a nil pointer is not a nil interface
		view.Peers = n.peers
		n.links = route.NewLinks(view)
		view.Peers = n.links
	}
	n.view = route.NewView(view)
	n.shareStore = route.NewShares(n.view, n.groups)
	n.gate = route.NewGate(n.view, n.replicas, n.groups.WriteMarker)
	n.txns = txn.NewCoordinator(txn.Options{
		Partitions: meta.InternalPartitions, OffsetsPartitions: meta.InternalPartitions, Driver: n.driver,
		ProducerIDs: n.producerIDs, Claimed: n.lastClaim, Markers: route.NewMarkers(n.gate), Topics: topics,
		Config: txns, Logger: n.opts.Logger,
	})
	n.gate.Start(n.txns.Add)
}

// producerIDs gets a block of producer ids for this node.
func (n *Node) producerIDs(ctx context.Context) (first, count int64, err error) {
	ids, err := host.Ask[meta.ProducerIDs](ctx, n.meta, meta.AllocateProducerIDs{
		NodeID: n.opts.NodeID, BrokerEpoch: n.replicas.Broker().Epoch,
	})
	return ids.First, int64(ids.Count), err
}

func (n *Node) openBroker() error {
	authorizer, err := n.authorizer()
	if err != nil {
		return err
	}
	o := broker.Options{
		NodeID: n.opts.NodeID, Meta: n.meta, Replicas: n.replicas, Groups: n.groups, Transactions: n.txns, Gate: n.gate, View: n.view,
		Logger: n.opts.Logger, Authorizer: authorizer, AutoCreate: !n.opts.NoAutoCreate, DefaultPartitions: n.opts.DefaultPartitions,
		CompactionInterval: n.opts.CompactionInterval, RetentionInterval: n.opts.RetentionInterval,
		CompactionMemory: n.opts.CompactionMemory, Limits: n.limits(), Strict: n.opts.strict,
		ShareStore: n.shareStore, LogRanges: n.logRanges,
	}
	operator := newOperator(n)
	o.Operator, n.observer = operator, operator.Observer
	o.FetchOffsets = func(ctx context.Context, q route.OffsetQuery) (kmsg.Response, error) {
		return n.requests.FetchOffsets(ctx, q) // which needs the broker in turn
	}
	n.broker = broker.New(o)
	n.requests = route.NewRequests(n.view, n.serveSession)
	return nil
}

// limits returns the connection limits from Options.
func (n *Node) limits() server.Limits {
	l := server.Limits{AuthTimeout: n.opts.authTimeout, Idle: n.opts.MaxIdle,
		Connections: n.opts.MaxConnections, ConnectionsPerAddress: n.opts.MaxConnectionsPerAddress,
		ConnectionsOfAddress: map[string]int{}, Unauthenticated: n.opts.MaxConnectionsUnauthenticated,
	}
	for ip, bound := range n.opts.MaxConnectionsOfAddress {
		l.ConnectionsOfAddress[netip.MustParseAddr(ip).Unmap().String()] = bound // validated
	}
	return l
}

// followMetadata starts reporting leader changes to the coordinators, and takes the
// partitions offline if the disk fails.
func (n *Node) followMetadata(ctx context.Context) error {
	l := newLeadership(n)
	if err := l.update(ctx); err != nil && n.view.Alone() { // in a cluster, other nodes step in
		return fmt.Errorf("open coordinators: %w", err)
	}
	following, stop := context.WithCancel(context.Background())
	n.stopFollow = stop
	n.follow.Go(func() { l.run(following) })
	n.follow.Go(func() { l.dropOrphans(following) })
	n.follow.Go(func() { n.view.Run(following) })
	n.follow.Go(func() { n.awaitReady(following) })
	n.follow.Go(func() { n.observer.Run(following) })
	n.follow.Go(func() { n.watchGrowth(following) })
	if n.links != nil {
		n.follow.Go(func() { n.links.Run(following) })
	}
	if member := n.membership.member; member != nil {
		n.follow.Go(func() { member.ReplacePredecessors(following, n.meta) })
		n.follow.Go(func() { n.membership.sponsor.FollowAuthority(following) })
	}
	n.follow.Go(func() {
		select {
		case err := <-n.failure:
			n.replicas.Fail(err)
		case <-following.Done():
		}
	})
	return nil
}

// endpoint returns the address advertised to in-process clients.
func (n *Node) endpoint() server.Endpoint {
	if a := n.firstAddr.Load(); a != nil {
		return server.Endpoint{Host: a.IP.String(), Port: int32(a.Port)}
	}
	return server.Endpoint{Host: "localhost"}
}
