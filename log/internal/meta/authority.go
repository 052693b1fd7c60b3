package meta

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// Authority is the cluster's certificate authority. Every node has it, so every node can
// invite. A later record counts only if its Step is higher.
type Authority struct {
	// Certificate is in DER form, and Key is the seed of its Ed25519 key.
	Certificate []byte
	Key         [32]byte
	Tags        []field.Tag
}

// TypeAuthority identifies Authority in the log.
const TypeAuthority RecordType = 24

// The tags of an Authority.
const (
	tagStep      = 100 + iota // uvarint
	tagAlsoTrust              // the certificate of the next or the previous authority
	tagNextKey                // the key of the next one
)

// RotationSteps is the number of steps that replace an authority. Each begins only when every
// member has taken the one before, so any two members always accept each other:
//
//  1. The next authority is trusted too.
//  2. It issues the certificates, and the previous one is still trusted.
//  3. It alone is trusted.
const RotationSteps = 3

func init() {
	registerRecord(func() Record { return new(Authority) })
	registerRequest[RotateAuthority, any](idempotent)
}

// Type implements Record.
func (*Authority) Type() RecordType { return TypeAuthority }

func (r *Authority) encode(e *field.Encoder) {
	e.Text(string(r.Certificate))
	e.Text(string(r.Key[:]))
	e.Tags(r.Tags)
}

func (r *Authority) decode(d *field.Decoder) {
	r.Certificate = []byte(d.Text())
	key := d.Text()
	if len(key) != len(r.Key) {
		d.Fail("wrong key length")
	}
	copy(r.Key[:], key)
	r.Tags = d.Tags()
}

func (r *Authority) apply(b *batch) error {
	if b.authority == nil || r.Step() > b.authority.Step() {
		b.authority = r
	}
	return nil
}

// Step returns the number of steps that all rotations have taken so far.
func (r *Authority) Step() uint64 {
	step, _ := binary.Uvarint(field.Find(r.Tags, tagStep))
	return step
}

// AlsoTrusted returns the certificate of the second authority during a rotation, else nil.
func (r *Authority) AlsoTrusted() []byte { return field.Find(r.Tags, tagAlsoTrust) }

// Authority returns the cluster's certificate authority, or nil.
func (im *Image) Authority() *Authority { return im.authority }

// RotateAuthority takes one step of a rotation, unless it has been taken. The response is nil.
type RotateAuthority struct {
	// From is the step that Nodes have taken. They must be all members, in order.
	From  uint64
	Nodes []int32
	// Certificate and Key are the next authority's, if this step begins a rotation.
	Certificate []byte
	Key         [32]byte
}

func (req RotateAuthority) decide(c *Controller) (any, []Record, error) {
	was := c.image.authority
	switch {
	case was == nil || was.Step() < req.From:
		return nil, nil, Errorf(kerr.InvalidRequest, "the cluster has no authority at step %d", req.From)
	case was.Step() > req.From:
		return nil, []Record{was}, nil // it may not be committed yet
	case !slices.EqualFunc(slices.Collect(c.image.Nodes()), req.Nodes, func(n *Node, id int32) bool { return n.NodeID == id }):
		return nil, nil, Errorf(kerr.InvalidRequest, "a node has joined or left meanwhile")
	}
	next := &Authority{Certificate: was.Certificate, Key: was.Key, Tags: []field.Tag{{Number: tagStep, Value: binary.AppendUvarint(nil, req.From+1)}}}
	switch req.From % RotationSteps {
	case 0:
		next.Tags = append(next.Tags, field.Tag{Number: tagAlsoTrust, Value: req.Certificate}, field.Tag{Number: tagNextKey, Value: req.Key[:]})
	case 1:
		next.Certificate = was.AlsoTrusted()
		copy(next.Key[:], field.Find(was.Tags, tagNextKey))
		next.Tags = append(next.Tags, field.Tag{Number: tagAlsoTrust, Value: was.Certificate})
	}
	return nil, []Record{next}, nil
}
