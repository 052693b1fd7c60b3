package peer

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

const (
	// The versions of the protocol that this program speaks. Two nodes need one in common.
	minVersion, maxVersion = 1, 1
	// maxHandshakeBytes bounds a frame until the other side is admitted.
	maxHandshakeBytes = 64 << 10
	// MaxClockOffset is how far the clocks of two nodes may differ.
	MaxClockOffset = time.Minute
)

// Hello is how a node introduces itself on every connection.
type Hello struct {
	MinVersion int       `json:"min_version"`
	MaxVersion int       `json:"max_version"`
	Cluster    [16]byte  `json:"cluster"`
	Node       int32     `json:"node"`
	Directory  [16]byte  `json:"directory"`
	Address    string    `json:"address"`
	Time       time.Time `json:"time"`
	// Greeting is opaque to this package; see Membership.
	Greeting []byte `json:"greeting,omitempty"`
}

// Rejection is a node's reason for not talking to another.
type Rejection struct {
	// Reason is a sentence for the operator.
	Reason string `json:"reason"`
	// Final means that the rejected data directory can never take part, so its node must stop.
	Final bool `json:"final,omitempty"`
	// Retired means that the rejection is final because an operator has removed the node.
	Retired bool `json:"retired,omitempty"`
}

// Error returns the reason.
func (r *Rejection) Error() string { return r.Reason }

// ErrNoHandler means that a node is reachable but does not serve a stream or method.
var ErrNoHandler = errors.New("the node is still starting, or too old for this request")

// handshake is one of the three frames that open a connection. With the third, a node that
// must stop learns so even if it never dials.
//
//	dialer:   Hello, To, Stream
//	acceptor: Hello, and Rejection or NoHandler
//	dialer:   Rejection or nothing
type handshake struct {
	Hello     Hello      `json:"hello,omitzero"`
	To        int32      `json:"to,omitempty"`
	Stream    string     `json:"stream,omitempty"`
	Rejection *Rejection `json:"rejection,omitempty"`
	NoHandler bool       `json:"no_handler,omitempty"`
}

func writeHandshake(c *Conn, h handshake) error {
	frame, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return c.WriteFrame(frame)
}

func readHandshake(c *Conn) (h handshake, err error) {
	frame, err := c.readFrame(nil, maxHandshakeBytes)
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal(frame, &h); err != nil {
		return h, fmt.Errorf("malformed hello: %w", err)
	}
	return h, nil
}

func (n *Network) hello() Hello {
	o := &n.opts
	return Hello{
		MinVersion: minVersion, MaxVersion: maxVersion, Cluster: o.Cluster, Node: o.NodeID, Directory: o.Directory,
		Address: o.Address, Time: o.Now(), Greeting: n.membership.Greeting(),
	}
}

// sayHello is the dialer's side of the handshake.
func (n *Network) sayHello(t *tls.Conn, credentials *Credentials, to int32, stream string) (*Conn, error) {
	c := newConn(t)
	c.chain, c.verifiedBy = t.ConnectionState().PeerCertificates, credentials
	if err := writeHandshake(c, handshake{Hello: n.hello(), To: to, Stream: stream}); err != nil {
		return nil, err
	}
	answer, err := readHandshake(c)
	if err != nil {
		return nil, err
	}
	c.hello = answer.Hello
	if c.hello.Cluster == n.opts.Cluster && c.Node() != to {
		return nil, wrongNode(c.Node(), to)
	}
	if r := n.admit(t, credentials, c.hello); r != nil {
		_ = writeHandshake(c, handshake{Rejection: r}) // a courtesy
		return nil, r
	}
	if answer.Rejection != nil {
		return nil, n.rejectedBy(to, answer.Rejection)
	}
	if err := writeHandshake(c, handshake{}); err != nil {
		return nil, err
	}
	if answer.NoHandler {
		return nil, ErrNoHandler
	}
	return c, nil
}

// answerHello is the acceptor's side of the handshake. It returns the name of the stream.
func (n *Network) answerHello(t *tls.Conn, credentials *Credentials) (*Conn, string, error) {
	c := newConn(t)
	c.chain, c.verifiedBy = t.ConnectionState().PeerCertificates, credentials
	first, err := readHandshake(c)
	if err != nil {
		return nil, "", err
	}
	c.hello = first.Hello
	answer := handshake{Hello: n.hello(), Rejection: n.admit(t, credentials, c.hello), NoHandler: n.handler(first.Stream) == nil}
	if answer.Rejection == nil && first.To != n.opts.NodeID {
		answer.Rejection = wrongNode(n.opts.NodeID, first.To)
	}
	if err := writeHandshake(c, answer); err != nil {
		return nil, "", err
	}
	if answer.Rejection != nil {
		return nil, "", answer.Rejection
	}
	last, err := readHandshake(c)
	switch {
	case err != nil:
		return nil, "", err
	case last.Rejection != nil:
		return nil, "", n.rejectedBy(c.Node(), last.Rejection)
	case answer.NoHandler:
		return nil, "", ErrNoHandler
	}
	n.addresses.learn(c.Node(), c.hello.Address)
	return c, first.Stream, nil
}

// admit checks the other side's Hello, and returns nil if it passes.
func (n *Network) admit(t *tls.Conn, credentials *Credentials, h Hello) *Rejection {
	if h.MinVersion > maxVersion || h.MaxVersion < minVersion {
		return rejectf("node %d speaks versions %d to %d of the protocol between nodes, node %d speaks %d to %d: upgrade the older one",
			h.Node, h.MinVersion, h.MaxVersion, n.opts.NodeID, minVersion, maxVersion)
	}
	if h.Cluster != n.opts.Cluster {
		id := base64.RawURLEncoding.EncodeToString
		return rejectf("the node at %s belongs to cluster %s, the node at %s to cluster %s: check their addresses and data directories",
			h.Address, id(h.Cluster[:]), n.opts.Address, id(n.opts.Cluster[:]))
	}
	if err := credentials.checkName(t.ConnectionState().PeerCertificates[0], h); err != nil {
		return rejectf("%v", err)
	}
	if err := n.membership.Admit(h); err != nil {
		if r, ok := errors.AsType[*Rejection](err); ok {
			if r.Final && !r.Retired {
				n.events.warn("told another node to stop", "other", h.Node, "address", h.Address, "reason", r.Reason)
			}
			return r
		}
		return rejectf("%v", err)
	}
	// Replication does not depend on the time of day, so a wrong clock is no reason to lose a node.
	if offset := h.Time.Sub(n.opts.Now()); offset.Abs() > MaxClockOffset {
		n.events.warn("another node's clock differs from this node's: synchronize both with NTP", "other", h.Node, "offset", offset.Round(time.Second))
	}
	return nil
}

// rejectedBy handles the rejection by a node that this one has admitted. No other can stop it.
func (n *Network) rejectedBy(node int32, r *Rejection) error {
	if r.Final && n.opts.Rejected != nil {
		n.opts.Rejected(node, r)
	}
	return fmt.Errorf("rejected by node %d: %w", node, r)
}

// isFinal reports whether err is a final Rejection, by either side.
func isFinal(err error) bool {
	r, ok := errors.AsType[*Rejection](err)
	return ok && r.Final
}

func wrongNode(found, wanted int32) *Rejection {
	return rejectf("node %d now has the address of node %d: start node %[2]d at another address, or remove it with \"millrace cluster retire %[2]d --dead\"", found, wanted)
}

func rejectf(format string, args ...any) *Rejection {
	return &Rejection{Reason: fmt.Sprintf(format, args...)}
}
