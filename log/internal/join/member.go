// Package join makes a data directory a member of a cluster: it finds the cluster through seeds,
// issues and redeems invitations, keeps the node's certificate and address across restarts, and
// rotates the authority.
// Votes and replicas are not its concern; package meta assigns them to the members.
//
//	member, err := join.Open(ctx, options)   // joins, if it must; nil for a lone node
//	disk, err := storage.Open(...)           // with member.Identity()
//	network, err := member.Connect(disk.Identity(), peer.Options{...})
//	m, err := meta.Open(...)                 // with network
//	err = member.Settle(ctx)
//	err = member.Announce(ctx, m)
//	invitation, err := member.Sponsor(m).Invite(ctx)
package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

const addressAdvice = "set --node-listen or --node-advertise to an address of this machine that the other nodes can reach"

// ErrNotMember means that a node belongs in a cluster, but its data directory is in none.
var ErrNotMember = errors.New("the data directory is not a member")

// ErrRetired means that an operator has removed the node from its cluster.
var ErrRetired = errors.New("this node was retired from its cluster")

// Options configures Open. The fields up to Logger are required.
type Options struct {
	FS      vfs.FS
	DataDir string
	// MetadataDir is the path of the metadata log, which gets the authority's key.
	MetadataDir string
	// Bind opens the node listener.
	Bind func(address string) (*net.TCPListener, error)
	// Waiting is told what a join is waiting for.
	Waiting func(reason string)
	// Now returns the time of day.
	Now    func() time.Time
	Logger *slog.Logger

	// Listen is the node listener's host:port; "" means that of the last start, if any.
	Listen string
	// Advertised is the host:port for other nodes; "" derives it from Listen.
	Advertised string
	// Invitation is the text from Sponsor.Invite, or "". A member ignores it.
	Invitation string
	// Seeds are the addresses of nodes that have the same Secret. They take the Invitation's place.
	Seeds  []string
	Secret *renew.Value[[]byte]
	// NeverFound makes Open fail with ErrNotMember where the node would run by itself.
	NeverFound bool
	// NodeID is the id to ask for when joining; 0 lets the cluster choose.
	NodeID int32
	// External returns the operator's certificates; nil means the cluster's own authority.
	External func() *peer.Credentials
	// RetryFor is how long a join is retried while the cluster cannot answer; 0 means 15 s.
	RetryFor time.Duration
}

// Member is a node's standing in its cluster.
//
// A join changes two disks, the cluster's and the new node's, and either side can crash between
// any two steps. Their order makes it safe to run the same command again:
//
//  1. The node asks for a dry run, so that bad input leaves no trace on either side.
//  2. The node stores a new key, which determines its directory id.
//  3. The cluster commits the membership and the use of the invitation together. It gives the
//     same answer whenever that key asks again, until the node has started.
//  4. The node stores the answer. Only then is the data directory initialized, so it never
//     has another cluster's id.
//
// A founding node stores nothing until its first invitation. Until then it can drop its node
// listener again and, at feature level 1, go back to an older program.
type Member struct {
	opts            Options
	listener        *net.TCPListener
	listen, address string  // set with listener
	guessed         bool    // address has the machine's name, and a seed may know better
	seeder          *seeder // nil without seeds
	identity        storage.Identity
	network         *peer.Network
	issued          atomic.Pointer[peer.Credentials] // from state.Chain
	refusals        sync.Map                         // node ids; see irreplaceable

	saving sync.Mutex // serializes update
	state  atomic.Pointer[state]
}

// Open reads the directory's membership, or joins through the seeds or with the invitation. It
// returns nil for a node that is in no cluster and has no node listener.
func Open(ctx context.Context, o Options) (*Member, error) {
	initialized := storage.Initialized(o.FS, o.DataDir)
	s, err := readState(o.FS, o.DataDir)
	if segment.IsUndecodable(err) {
		return nil, fmt.Errorf("read %s: %w: restore that file from a backup, or join again with an empty data directory", path.Join(o.DataDir, Dir), err)
	} else if err != nil {
		return nil, fmt.Errorf("open data directory %s: %w", o.DataDir, err)
	}
	m := &Member{opts: o}
	if err := m.install(s); err != nil {
		return nil, err
	}
	if len(o.Seeds) > 0 {
		if m.seeder, err = newSeeder(m, initialized); err != nil {
			return nil, err
		}
	}
	switch {
	case s.NodeID != 0:
		if err = m.checkRestart(initialized); err == nil && m.seeder != nil {
			err = m.seeder.bind(ctx)
		}
	case m.seeder != nil:
		err = m.seeder.find(ctx)
	case o.Invitation != "" && initialized:
		err = fmt.Errorf("%s already holds the data of another cluster: join with an empty data directory, or leave out --join to keep running this one", o.DataDir)
	case o.Invitation != "":
		err = m.join(ctx)
	case s.Joined:
		err = fmt.Errorf("%s has not finished joining a cluster: start it with --join again, or use an empty data directory", o.DataDir)
	case o.NeverFound:
		err = fmt.Errorf("%w of any cluster (%s)", ErrNotMember, o.DataDir)
	case o.Listen != "":
	case o.Advertised != "" || o.External != nil:
		err = errors.New("an advertised node address and node certificates need a node listener: add --node-listen HOST:PORT")
	default:
		return nil, nil
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// checkRestart checks the options against a directory that is already a member.
func (m *Member) checkRestart(initialized bool) error {
	s, dir := m.state.Load(), m.opts.DataDir
	switch i, err := parseInvitation(m.opts.Invitation); {
	case s.Retired:
		return m.retiredError()
	case err == nil && i.cluster != s.Cluster:
		return fmt.Errorf("%s is node %d of cluster %s, but the invitation is for another cluster, %s: join with an empty data directory, or leave out --join", dir, s.NodeID, s.Cluster, i.cluster)
	case !initialized && !s.Joined:
		return fmt.Errorf("%s was node %d of cluster %s but has lost its data: join again with an empty data directory", dir, s.NodeID, s.Cluster)
	case s.Chain == nil && m.opts.External == nil:
		return errNeedsExternal
	}
	return nil
}

// Joined reports whether the node entered an existing cluster, and so must never found one.
func (m *Member) Joined() bool { return m.state.Load().Joined }

// Identity returns the ids that the data directory must have. Zero ids are not prescribed.
func (m *Member) Identity() storage.Identity {
	s := m.state.Load()
	id := storage.Identity{ClusterID: s.Cluster, NodeID: s.NodeID}
	if s.Joined {
		id.DirectoryID = directoryOf(s.Key.Public())
	}
	return id
}

// Connect returns the node's Network, not yet started. It fills in o's listener, identity and
// credentials. The caller must have locked the data directory.
func (m *Member) Connect(id storage.Identity, o peer.Options) (*peer.Network, error) {
	if err := m.bind(); err != nil {
		return nil, err
	}
	s := m.state.Load()
	o.Listener = m.listener
	o.Address = m.address
	o.Seeds = s.Seeds
	o.Now = m.opts.Now
	o.Logger = m.opts.Logger
	o.Cluster = id.ClusterID
	o.Directory = id.DirectoryID
	o.NodeID = id.NodeID
	if o.Credentials = m.opts.External; o.Credentials == nil {
		o.Credentials = m.issued.Load
	}
	if m.seeder != nil {
		o.Seed = m.seeder.seed
	}
	m.identity, m.network = id, peer.New(o)
	return m.network, nil
}

// Moved reports whether a member's listener or address differs from the stored one.
func (m *Member) Moved() bool {
	s := m.state.Load()
	return s.NodeID != 0 && (s.Listen != m.listen || s.Address != m.address)
}

// CheckAddress returns an error if the other members report that they cannot reach this one.
func (m *Member) CheckAddress(ctx context.Context) error {
	if err := m.network.CheckAddress(ctx); err != nil {
		return fmt.Errorf("%w: %s", err, addressAdvice)
	}
	return nil
}

// Settle checks and stores the address of a member that has moved.
func (m *Member) Settle(ctx context.Context) error {
	if !m.Moved() {
		return nil
	}
	if err := cmp.Or(m.CheckAddress(ctx), ctx.Err()); err != nil {
		return err
	}
	return m.update(func(*state) {})
}

// Announce records the node's address in the metadata, if it has changed.
func (m *Member) Announce(ctx context.Context, metadata *host.Meta) error {
	known := metadata.Image().Node(m.identity.NodeID)
	if known == nil || known.Address == m.address {
		return nil
	}
	moved := *known
	moved.Address = m.address
	if err := metadata.Propose(ctx, &moved); err != nil {
		return fmt.Errorf("change the node address to %s: %w", m.address, err)
	}
	m.opts.Logger.Info("the node address has changed", "from", known.Address, "to", m.address)
	return nil
}

// Retire makes the directory refuse later starts, even when no member is there to reject it.
// It returns the error of such a start.
func (m *Member) Retire() error {
	return errors.Join(m.retiredError(), m.update(func(s *state) { s.Retired = true }))
}

func (m *Member) retiredError() error {
	return fmt.Errorf("%w (node %d, %s): to use this machine again, join with an empty data directory", ErrRetired, m.state.Load().NodeID, m.opts.DataDir)
}

// Close closes the Network and the listener.
func (m *Member) Close() {
	if m.network != nil {
		m.network.Close()
	} else if m.listener != nil {
		_ = m.listener.Close()
	}
}

// bind opens the listener, unless it is open, and determines the advertised address.
func (m *Member) bind() (err error) {
	if m.listener != nil {
		return nil
	}
	s := m.state.Load()
	listen := m.opts.Listen
	address := m.opts.Advertised
	if listen == "" {
		listen, address = s.Listen, cmp.Or(address, s.Address)
	}
	host, port, _ := net.SplitHostPort(listen) // Bind reports a malformed one
	if _, last, err := net.SplitHostPort(s.Listen); err == nil && port == "0" {
		// Any port will do, but the other nodes know this one.
		m.listener, _ = m.opts.Bind(net.JoinHostPort(host, last))
	}
	if m.listener == nil {
		if m.listener, err = m.opts.Bind(listen); err != nil {
			return err
		}
	}
	bound := m.listener.Addr().(*net.TCPAddr)
	port = strconv.Itoa(bound.Port)
	m.listen = net.JoinHostPort(host, port)
	switch {
	case address != "" || !bound.IP.IsUnspecified():
	case m.seeder != nil && s.NodeID != 0 && s.Listen == m.listen:
		address = s.Address // as the seeds gave it
	default:
		m.guessed = m.seeder != nil && s.NodeID == 0
		if host, err = os.Hostname(); err != nil {
			return fmt.Errorf("find this machine's name: %w: set --node-advertise", err)
		}
	}
	m.address = cmp.Or(address, net.JoinHostPort(host, port))
	if m.guessed {
		return nil
	}
	return m.checkCertificate()
}

// checkCertificate checks that the operator's certificate, if there is one, suits the address.
func (m *Member) checkCertificate() error {
	if m.opts.External != nil {
		if err := m.opts.External().Check(m.address); err != nil {
			return fmt.Errorf("other nodes would reject --node-tls-cert (%w): use a certificate from --node-tls-ca that names the host of %s and allows server and client authentication", err, m.address)
		}
	}
	return nil
}

// update stores the state with a change and the current address.
func (m *Member) update(change func(*state)) error {
	m.saving.Lock()
	defer m.saving.Unlock()
	s := *m.state.Load()
	s.Listen, s.Address = m.listen, m.address
	change(&s)
	if err := s.write(m.opts.FS, m.opts.DataDir); err != nil {
		return err
	}
	return m.install(s)
}

// install makes s the current state. It draws a key if s has none.
func (m *Member) install(s state) error {
	if s.Key == (peer.Key{}) {
		s.Key = peer.NewKey()
	}
	if s.Chain != nil {
		credentials, err := peer.NewCredentials(s.Chain, cmp.Or(s.CertificateKey, s.Key), s.AlsoTrusted)
		if err != nil {
			return fmt.Errorf("read %s: %w", path.Join(m.opts.DataDir, File), err)
		}
		m.issued.Store(credentials)
	}
	m.state.Store(&s)
	return nil
}
