package log

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// register records the listener in the node's registration, from which the other nodes advertise
// it. No epoch changes. Without a majority it leaves the work to Serve, so that a start does not
// fail because another node has just stopped.
func (l *Listener) register(o *ListenerOptions) error {
	entry := l.entry(o)
	if l.node.peers == nil {
		return l.commit(context.Background(), entry)
	}
	// Clients reconnect whenever two nodes disagree on a broker's address.
	l.config.Advertised.Host, l.config.Advertised.Port = entry.Host, entry.Port
	l.warnOfMismatch(entry)
	if l.node.meta.Quorum().Err() == nil {
		if err := l.commit(context.Background(), entry); decided(err) {
			return err
		}
	}
	l.unregistered = &entry
	return nil
}

func (l *Listener) registerLate(ctx context.Context) {
	err := untilDecided(ctx, func(string) {}, func() error { return l.commit(ctx, *l.unregistered) })
	if err != nil && ctx.Err() == nil && !errors.Is(err, host.ErrClosed) {
		l.node.failedAddr.Store(new(l.Addr()))
		l.node.opts.Logger.Error("the other nodes cannot send clients to this listener: restart the node", "listener", l.config.Name, "error", err)
	}
}

func (l *Listener) commit(ctx context.Context, entry meta.Listener) error {
	n := l.node
	_, err := host.Ask[any](ctx, n.meta, meta.SetListener{NodeID: n.opts.NodeID, BrokerEpoch: n.replicas.Broker().Epoch, Listener: entry})
	return err
}

// entry returns the listener's entry in the metadata.
func (l *Listener) entry(o *ListenerOptions) meta.Listener {
	e := meta.Listener{Name: l.config.Name, Protocol: o.Protocol(), Host: l.config.Advertised.Host, Port: l.config.Advertised.Port}
	if e.Host == "" {
		bound := l.listeners[0].Addr().(*net.TCPAddr)
		e.Host, e.Port = advertisedHost(hostOf(o.Address), bound.IP, hostOf(l.node.NodeAddress())), int32(bound.Port)
	}
	return e
}

// advertisedHost returns the host for clients of a listener that was given one host and is bound
// to an IP address. nodeHost is "" on a lone node.
func advertisedHost(given string, bound net.IP, nodeHost string) string {
	switch {
	case nodeHost != "" && bound.IsUnspecified():
		return nodeHost // known to work from other machines
	case nodeHost != "":
		return given // a certificate is more likely to have the name than the IP address
	case bound.IsUnspecified():
		if name, err := os.Hostname(); err == nil {
			return name
		}
	}
	return bound.String()
}

// warnOfMismatch logs why the clients of a listener might not reach every node.
func (l *Listener) warnOfMismatch(e meta.Listener) {
	n, logger := l.node, l.node.opts.Logger.With("listener", e.Name)
	if isLoopback(e.Host) && !isLoopback(hostOf(n.NodeAddress())) {
		logger.Warn("clients must reach every node, but only this machine can reach this listener: set --listen to an address that clients can reach", "address", l.Addr())
	}
	var without []int32
	for b := range n.meta.Image().Brokers() {
		has := slices.ContainsFunc(b.Listeners, func(other meta.Listener) bool { return other.Name == e.Name })
		if b.NodeID == n.opts.NodeID && has {
			logger.Warn("two listeners have the same name, so other nodes advertise only the later one: add ?name=NAME to --listen", "address", l.Addr())
		} else if b.NodeID != n.opts.NodeID && !has && len(b.Listeners) > 0 && !b.Fenced {
			without = append(without, b.NodeID)
		}
	}
	if without != nil {
		logger.Warn("some nodes have no listener of this name, so its clients cannot reach them: give all nodes the same listeners", "nodes", without)
	}
}

// hostOf returns the host of host:port, or "".
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
