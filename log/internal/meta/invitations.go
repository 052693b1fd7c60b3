package meta

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

const (
	// InvitationLifetime is how long an invitation can be used.
	InvitationLifetime = time.Hour
	// maxInvitations bounds the stored invitations. Used and expired ones stay until they must
	// make room, so that a node is told why its invitation no longer works.
	maxInvitations = 1000
	// maxChosenNodeID bounds the id that a joining node may ask for, so that NextNodeID
	// cannot overflow.
	maxChosenNodeID = 1 << 30

	inviteAgain = `get a new one with "millrace cluster invite"`
)

// Invitation lets one node join the cluster.
type Invitation struct {
	// Hash is the SHA-256 hash of the secret, which is not stored.
	Hash      string
	ExpiresMs int64
	// UsedBy is the node that has joined with it, or 0.
	UsedBy int32
	Remove bool
	Tags   []field.Tag
}

// TypeInvitation identifies Invitation in the log.
const TypeInvitation RecordType = 25

func init() {
	registerRecord(func() Record { return new(Invitation) })
	registerRequest[CreateInvitation, any](idempotent)
	registerRequest[AdmitNode, int32](idempotent)
}

// Type implements Record.
func (*Invitation) Type() RecordType { return TypeInvitation }

func (r *Invitation) encode(e *field.Encoder) {
	e.Text(r.Hash)
	e.Varint(r.ExpiresMs)
	e.Varint(int64(r.UsedBy))
	e.Bool(r.Remove)
	e.Tags(r.Tags)
}

func (r *Invitation) decode(d *field.Decoder) {
	r.Hash = d.Text()
	r.ExpiresMs = d.Varint()
	r.UsedBy = d.Int32()
	r.Remove = d.Bool()
	r.Tags = d.Tags()
}

func (r *Invitation) apply(b *batch) error {
	if r.Remove {
		b.invitations = treeRemove(b.invitations, r.Hash)
	} else {
		b.invitations = treeSet(b.invitations, r.Hash, r)
	}
	return nil
}

// CreateInvitation stores a new invitation. The response is nil.
type CreateInvitation struct {
	Hash string
	// TimeMs is the time of day on the inviting node. That node also receives the join, so one
	// clock measures the lifetime.
	TimeMs int64
}

func (req CreateInvitation) decide(c *Controller) (any, []Record, error) {
	all := c.image.invitations
	if known, ok := treeGet(all, req.Hash); ok {
		return nil, []Record{known}, nil // a late duplicate must not make it unused again
	}
	records := []Record{&Invitation{Hash: req.Hash, ExpiresMs: req.TimeMs + InvitationLifetime.Milliseconds()}}
	if all.count < maxInvitations {
		return nil, records, nil
	}
	oldest := slices.MinFunc(slices.Collect(values(all)), func(a, b *Invitation) int { return cmp.Compare(a.ExpiresMs, b.ExpiresMs) })
	if oldest.ExpiresMs > req.TimeMs {
		return nil, nil, Errorf(kerr.PolicyViolation, "%d invitations were made within the last hour: use one of them, or wait until one expires", maxInvitations)
	}
	return nil, append(records, &Invitation{Hash: oldest.Hash, Remove: true}), nil
}

// AdmitNode uses up an invitation and makes a data directory a member. The response is its node
// id. The same directory may repeat the request until its first registration, and gets the same id.
type AdmitNode struct {
	// Hash and TimeMs are as in CreateInvitation.
	Hash      string
	TimeMs    int64
	Directory ID
	Address   string
	// NodeID is the id that the node asks for; 0 means the next one.
	NodeID int32
	// Features are the levels that the node's program supports.
	Features []FeatureRange
}

// decide writes its records for a repeated request too: the first ones may not be committed yet.
func (req AdmitNode) decide(c *Controller) (any, []Record, error) {
	id, err := req.Check(c.image)
	if err != nil {
		return nil, nil, err
	}
	invitation, _ := treeGet(c.image.invitations, req.Hash)
	used := *invitation
	used.UsedBy = id
	return id, []Record{&used, &Node{NodeID: id, Directory: req.Directory, Address: req.Address}}, nil
}

// Check returns the id that the node would get in im, or an *Error.
func (req AdmitNode) Check(im *Image) (int32, error) {
	var member int32
	if n := im.roster.ByRaftID(req.Directory.RaftID()); n != nil && n.Directory == req.Directory {
		member = n.NodeID
	}
	if err := req.checkInvitation(im, member); err != nil {
		return 0, err
	}
	level := im.Feature(FeatureVersion)
	if !slices.ContainsFunc(req.Features, func(f FeatureRange) bool { return f.Name == FeatureVersion && f.Min <= level && level <= f.Max }) {
		return 0, Errorf(kerr.UnsupportedVersion, "this program cannot run at %s %d, the cluster's level: install the version that the other nodes run", FeatureVersion, level)
	}
	switch id := req.NodeID; {
	case im.Retired(member):
		return 0, Errorf(kerr.InvalidRequest, "this data directory joined as node %d, which was retired: join with an empty directory", member)
	case member != 0:
		return member, nil
	case id == 0:
		return im.NextNodeID(), nil
	case id < 0 || id > maxChosenNodeID:
		return 0, Errorf(kerr.InvalidRequest, "node id %d is out of range: choose one from 1 to %d", id, maxChosenNodeID)
	case im.Node(id) != nil || im.Retired(id):
		return 0, Errorf(kerr.DuplicateBrokerRegistration, "node id %d is taken, and ids are never reused: leave it out to get the next free one", id)
	}
	return req.NodeID, nil
}

// checkInvitation checks the invitation for a directory that is node member, or new if that is 0.
func (req AdmitNode) checkInvitation(im *Image, member int32) error {
	switch i, ok := treeGet(im.invitations, req.Hash); {
	case !ok:
		return Errorf(kerr.ClusterAuthorizationFailed, "the cluster does not know this invitation: %s", inviteAgain)
	case i.UsedBy != 0 && (i.UsedBy != member || im.Broker(member) != nil):
		return Errorf(kerr.ClusterAuthorizationFailed, `the invitation was already used by node %d: %s, and if node %[1]d has lost its data, run "millrace cluster retire %[1]d --dead"`, i.UsedBy, inviteAgain)
	case i.UsedBy == 0 && req.TimeMs >= i.ExpiresMs:
		return Errorf(kerr.ClusterAuthorizationFailed, "the invitation expired at %s: %s", time.UnixMilli(i.ExpiresMs).UTC().Format(time.RFC3339), inviteAgain)
	}
	return nil
}
