package log

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/join"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/storage"
)

// ErrRetired is returned by Open for the data directory of a node that was retired.
var ErrRetired = join.ErrRetired

// ErrNotMember is returned by Open if ClusterOptions.Seeds or NeverFound place the node in a
// cluster, but its data directory is not a member and cannot become one.
var ErrNotMember = join.ErrNotMember

const (
	// nodeListener names the listener for other nodes in metrics.
	nodeListener = "NODE"
	// quorumPause is the time between attempts to change the metadata during a start.
	quorumPause = 200 * time.Millisecond
)

// Invite returns an invitation for ClusterOptions.Join. It admits one node within an hour, and
// this node must be running at that time. Keep it secret: a member can read and change all data.
func (n *Node) Invite(ctx context.Context) (string, error) {
	if n.membership.sponsor == nil {
		return "", meta.Errorf(kerr.InvalidRequest, "node %d has no listener for other nodes: restart it with --node-listen HOST:PORT", n.opts.NodeID)
	}
	return n.membership.sponsor.Invite(ctx)
}

// NodeAddress returns the address at which other nodes reach this one, or "" for a lone node.
func (n *Node) NodeAddress() string {
	if n.peers == nil {
		return ""
	}
	return n.peers.Address()
}

// Retired returns a channel that is closed once the cluster has removed this node and no longer
// needs it. The caller should then Close the node.
func (n *Node) Retired() <-chan struct{} { return n.membership.retired }

// membership ties a Node to its cluster, and stops the Node if the cluster rejects it for good.
type membership struct {
	member  *join.Member  // nil on a lone node
	sponsor *join.Sponsor // likewise
	retired chan struct{}

	rejectOnce sync.Once
	mu         sync.Mutex
	abortOpen  context.CancelFunc // nil once Open is done
	rejection  error
}

// open reads the node's membership or joins a cluster, and prescribes the disk's identity.
func (m *membership) open(ctx context.Context, n *Node, disk *storage.Options) (err error) {
	c := &n.opts.Cluster
	o := join.Options{
		FS: n.opts.FS, DataDir: n.opts.DataDir, Bind: bindNodeListener, Waiting: c.Waiting, Now: c.now, Logger: n.opts.Logger,
		Listen: c.Listen, Advertised: c.Advertised, Invitation: c.Join, NodeID: disk.NodeID, RetryFor: c.retryFor,
		MetadataDir: path.Join(n.opts.DataDir, metadataDir), Seeds: c.Seeds, NeverFound: c.NeverFound,
	}
	if o.Secret, err = c.followSecret(o.Logger); err != nil {
		return err
	}
	if c.CertFile != "" {
		certs, err := loadCertificates(TLSOptions{CertFile: c.CertFile, KeyFile: c.KeyFile, ClientCAFile: c.CAFile, ClientCertificates: CertificatesRequire}, o.Logger)
		if err != nil {
			return fmt.Errorf("node listener: %w", err)
		}
		n.certificates.Store(nodeListener, certs)
		o.External = func() *peer.Credentials {
			config := certs.Config()
			return &peer.Credentials{Certificate: config.Certificates[0], Authorities: config.ClientCAs, External: true}
		}
	}
	if m.member, err = join.Open(ctx, o); m.member == nil {
		return err
	}
	id := m.member.Identity()
	if id.NodeID == 0 {
		return nil
	}
	if disk.NodeID != 0 && disk.NodeID != id.NodeID {
		return fmt.Errorf("%s belongs to node %d, not %d: use another directory", o.DataDir, id.NodeID, disk.NodeID)
	}
	disk.ClusterID = id.ClusterID
	disk.DirectoryID = id.DirectoryID
	disk.NodeID = id.NodeID
	return nil
}

// connect returns the Network for the metadata to start, or nil on a lone node.
func (m *membership) connect(id storage.Identity, o *ClusterOptions, fatal func(error)) (*peer.Network, error) {
	if m.member == nil {
		return nil, nil
	}
	return m.member.Connect(id, peer.Options{
		Dial: o.dial, Timeout: o.timeout,
		Rejected: func(by int32, r *peer.Rejection) { m.rejectOnce.Do(func() { m.rejected(by, r, fatal) }) },
	})
}

// openMetadata is meta.Open. That would wait forever on a member that has moved to where the
// others cannot reach it, so they are asked meanwhile.
func (m *membership) openMetadata(ctx context.Context, o host.Options) (*host.Meta, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	asking.Go(func() {
		for m.member != nil && m.member.Moved() {
			if wait.For(ctx, quorumPause) != nil {
				return
			}
			if err := m.member.CheckAddress(ctx); err != nil {
				m.rejectOnce.Do(func() { m.stop(err, o.Fatal) })
			}
		}
	})
	return host.Open(ctx, o)
}

// joined reports whether the node entered an existing cluster.
func (m *membership) joined() bool { return m.member != nil && m.member.Joined() }

// announce records the node's address and begins to admit other nodes.
func (m *membership) announce(ctx context.Context, metadata *host.Meta, waiting func(string)) error {
	if m.member == nil {
		return nil
	}
	if err := m.member.Settle(ctx); err != nil {
		return err
	}
	m.sponsor = m.member.Sponsor(metadata)
	defer waiting("opening the partitions") // replaces a reason that no longer holds
	return untilDecided(ctx, waiting, func() error { return m.member.Announce(ctx, metadata) })
}

func (m *membership) rejected(by int32, r *peer.Rejection, fatal func(error)) {
	err := fmt.Errorf("rejected by node %d: %w", by, r)
	if r.Retired {
		err = m.member.Retire()
	}
	m.stop(err, fatal)
}

// stop fails Open if that is still running, and otherwise tells the Node's owner.
func (m *membership) stop(err error, fatal func(error)) {
	m.mu.Lock()
	abortOpen := m.abortOpen
	m.rejection = err
	m.mu.Unlock()
	switch {
	case abortOpen != nil:
		abortOpen()
	case errors.Is(err, ErrRetired):
		close(m.retired)
	default:
		fatal(err)
	}
}

// guard runs open. A rejection meanwhile cancels it and replaces its result.
func (m *membership) guard(ctx context.Context, open func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.retired, m.abortOpen = make(chan struct{}), cancel
	err := open(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.abortOpen = nil
	if m.rejection != nil {
		return m.rejection
	}
	return err
}

func (m *membership) close() {
	if m.member != nil {
		m.member.Close()
	}
}

func bindNodeListener(address string) (*net.TCPListener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("node listener (--node-listen): %w", listenError(address, err))
	}
	return l.(*net.TCPListener), nil
}

// untilDecided repeats an idempotent metadata change until the controller grants or rejects it.
func untilDecided(ctx context.Context, waiting func(string), change func() error) error {
	for {
		err := change()
		if decided(err) {
			return err
		}
		waiting(err.Error())
		if wait.For(ctx, quorumPause) != nil {
			return err
		}
	}
}

// decided reports whether the result of a metadata change is final.
func decided(err error) bool {
	if rejection, ok := errors.AsType[*meta.Error](err); ok {
		return !rejection.Code.Retriable
	}
	return err == nil || errors.Is(err, host.ErrClosed)
}
