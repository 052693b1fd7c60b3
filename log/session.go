package log

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/server"
)

// SessionOptions identifies a Session's client. The zero value is anonymous.
type SessionOptions struct {
	// ClientID is what a client would send in every request header.
	ClientID string
	// Principal is the session's identity; "" means User:ANONYMOUS.
	Principal string
	// Listener names the listener in logs; "" means "session".
	Listener string
	// Host is the IP address of a network client that the session acts for. ACLs then apply
	// as they do to that client, even to EnginePrincipal. "" means this process.
	Host string
}

// Session is an in-process client connection, without a socket, encoding or copying. It
// implements internal/kafka/client's Cluster and runs the same handlers as a network connection. In a
// cluster it reaches the other nodes, under the same principal, through their node listeners.
//
// A Session may be used concurrently and promises no order between concurrent
// calls. Calls block as they would over the wire (Fetch, JoinGroup). Request
// bytes are borrowed until the call returns and never written to; response bytes
// are the caller's to keep, immutable and perhaps shared. Both methods set the
// request's version to the highest that this node serves; callers fill topic
// names and topic ids alike.
//
// A Session needs no Close. Once the node is closed, calls fail with ErrClosed.
type Session struct {
	node   *Node
	caller server.Caller
}

// Session returns a new Session.
func (n *Node) Session(o SessionOptions) *Session {
	o.Principal = cmp.Or(o.Principal, "User:ANONYMOUS")
	o.Listener = cmp.Or(o.Listener, "session")
	return &Session{node: n, caller: server.Caller{
		ClientID: o.ClientID, Principal: o.Principal, Listener: o.Listener, Host: o.Host,
	}}
}

// Request sends req once to the coordinators or partition leaders that it concerns, and
// merges their responses. ListGroups, ListTransactions and DescribeLogDirs go to all live
// nodes; this node serves the rest. Produce and Fetch are rejected: use Broker.
func (s *Session) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req.(type) {
	case *kmsg.ProduceRequest, *kmsg.FetchRequest:
		return nil, fmt.Errorf("%s goes to a partition's leader: use Broker", kmsg.NameForKey(req.Key()))
	}
	if err := s.prepare(req); err != nil {
		return nil, err
	}
	return s.outcome(s.node.requests.Route(ctx, s.caller, req))
}

// Broker returns a requestor for one broker. Its requests fail if the id is unknown.
func (s *Session) Broker(id int32) kmsg.Requestor {
	if id == s.node.NodeID() {
		return localBroker{sessionBroker{s, id}}
	}
	return sessionBroker{s, id}
}

// sessionBroker is one broker as a Session sees it.
type sessionBroker struct {
	session *Session
	id      int32
}

// Request sends req once, without retries.
func (b sessionBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	s := b.session
	if err := s.prepare(req); err != nil {
		return nil, err
	}
	return s.outcome(s.node.requests.Send(ctx, b.id, s.caller, req))
}

// localBroker is the Session's own node, which reads fetched records into pooled buffers.
type localBroker struct{ sessionBroker }

// Recycle takes back one partition's records of a Fetch response. Nothing may refer to them.
func (b localBroker) Recycle(records []byte) { buffers.Put(records, b.session.node.opts.strict) }

// prepare sets the request's version. It depends on the feature level alone, so it suits
// every node.
func (s *Session) prepare(req kmsg.Request) error {
	version := s.node.broker.MaxVersion(req.Key())
	if version < 0 {
		if level := broker.FirstLevel(req.Key()); level > 0 {
			return fmt.Errorf(`%s is not served at this feature level: run "millrace cluster finalize %d" first`, kmsg.NameForKey(req.Key()), level)
		}
		return fmt.Errorf("%s (key %d) is not served", kmsg.NameForKey(req.Key()), req.Key())
	}
	req.SetVersion(version)
	return nil
}

// outcome reports a request to another node that failed with this node's network as ErrClosed.
func (s *Session) outcome(resp kmsg.Response, err error) (kmsg.Response, error) {
	if err != nil && s.node.peers != nil && s.node.closing.Load() {
		return nil, ErrClosed
	}
	return resp, err
}

// serveSession handles the request of a Session of this node or of another.
func (n *Node) serveSession(ctx context.Context, caller server.Caller, req kmsg.Request) (kmsg.Response, error) {
	caller.Host, caller.Advertised = cmp.Or(caller.Host, inProcess), n.endpoint()
	resp, err := n.broker.Do(ctx, &caller, req)
	if err == nil && resp == nil { // acks=0
		resp = req.ResponseKind()
	}
	return resp, err
}
