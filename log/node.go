package log

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/heartbeat"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/route"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/status"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/txn"
)

var (
	// ErrClosed is returned for requests to a node that is closed or closing.
	ErrClosed = server.ErrClosed
	// ErrFailed is returned by Close if the disk or the metadata failed; it wraps the error
	// passed to Options.Fatal. Acknowledged writes are as safe as the sync policy makes
	// them; others are in doubt. Check the disk, then reopen the directory in a new
	// process.
	ErrFailed = errors.New("node has failed")
	// ErrMetadataDamaged is returned by Open for corrupt metadata, which it leaves
	// untouched. Verify reports any further damage.
	ErrMetadataDamaged = meta.ErrCorrupt
)

// Node is an open node: a broker, the coordinators and a voter of the metadata
// quorum over one data directory. It may be used concurrently.
//
// A node never exits the process. If the disk fails, it stops acknowledging writes and
// calls Options.Fatal; the caller decides what happens next.
type Node struct {
	opts       Options
	disk       *storage.Disk
	meta       *host.Meta
	driver     *core.Driver
	replicas   *replica.Manager
	groups     *group.Coordinator
	txns       *txn.Coordinator
	broker     *broker.Broker
	view       *route.View
	gate       *route.Gate
	requests   *route.Requests
	shareStore *route.Shares
	observer   *status.Observer
	filling    atomic.Pointer[clusterapi.FillingDisk] // see watchGrowth

	membership membership
	peers      *peer.Network     // nil on a lone node
	links      *route.Links      // likewise
	heartbeats *heartbeat.Sender // likewise
	clock      heartbeat.Clock

	failure           chan error            // gets the first failure of the disk, once
	failed            atomic.Pointer[error] // that failure
	follow            sync.WaitGroup        // the goroutines that follow the metadata and the failure
	stopFollow        context.CancelFunc
	firstAddr         atomic.Pointer[net.TCPAddr] // of the first listener
	anonymousAddr     atomic.Pointer[string]      // of a listener without authentication
	authenticatedAddr atomic.Pointer[string]      // of a listener with authentication
	failedAddr        atomic.Pointer[string]      // address of a listener that has failed
	// certificates maps the names of TLS listeners to their *renew.Listener.
	certificates sync.Map
	opened       atomic.Bool // Open has set every field
	wasReady     atomic.Bool // Ready has returned nil
	closing      atomic.Bool
	closeOnce    sync.Once
	closeErr     error
}

// NodeID returns this node's id in the cluster.
func (n *Node) NodeID() int32 { return n.opts.NodeID }

// ClusterID returns the cluster id as Kafka's tools print it.
func (n *Node) ClusterID() string { return n.meta.Image().ClusterID().String() }

// Close shuts the node down and marks the shutdown as clean, so that the next start skips
// recovery. Requests in flight may finish until ctx ends; later calls fail with ErrClosed.
// A member of a cluster first hands its partitions to other nodes, for 30 s at most. It uses that
// time if it is needed for min.insync.replicas until another replica has caught up.
// Close is idempotent and safe after a partial Open. A failed node is closed as far as
// possible, and Close returns ErrFailed.
func (n *Node) Close(ctx context.Context) error {
	n.closing.Store(true)
	n.closeOnce.Do(func() { n.closeErr = n.close(ctx) })
	return n.closeErr
}

// close stops the components in the reverse order of open. Each needs the later ones:
//
//  1. Other nodes take over the partitions. Then the broker drains, and aborts the
//     remaining connections when ctx ends.
//  2. Leader changes stop reaching the coordinators.
//  3. The transaction coordinator closes, then the group coordinator.
//  4. The driver of their cores stops.
//  5. The partitions sync and close.
//  6. The metadata log closes, then the connections to other nodes.
//  7. The disk records the shutdown, as clean only if its partitions were opened, and
//     unlocks the directory.
func (n *Node) close(ctx context.Context) error {
	var errs []error
	n.handOver(ctx)
	if n.broker != nil {
		n.broker.Drain(ctx)
	}
	if n.stopFollow != nil {
		n.stopFollow()
		n.follow.Wait()
	}
	if n.driver != nil {
		n.txns.Close()
		n.groups.Close()
		n.driver.Close()
	}
	brokerEpoch := int64(-1)
	if n.replicas != nil {
		brokerEpoch = n.replicas.Broker().Epoch
		errs = append(errs, n.replicas.Close(ctx))
	}
	if n.meta != nil {
		errs = append(errs, n.meta.Close())
	}
	n.membership.close()
	switch {
	case n.disk == nil:
	case n.replicas == nil: // the partitions were never opened
		errs = append(errs, n.disk.CloseUnused())
	default:
		errs = append(errs, n.disk.Close(brokerEpoch))
	}
	if cause := n.failed.Load(); cause != nil {
		// The errors in errs are only consequences of this one.
		return fmt.Errorf("close node: %w: %w", ErrFailed, *cause)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("close node: %w", err)
	}
	return nil
}
