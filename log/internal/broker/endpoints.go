package broker

import (
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/server"
)

// endpoint is where the caller reaches a node. Of this node it is the address that it
// came to, unless its listener advertises one: most trouble with brokers that nobody
// can connect to is an advertised address that was right for somebody else.
func (c *call) endpoint(b *meta.Broker) (server.Endpoint, bool) {
	if b.NodeID == c.opts.NodeID {
		return c.Caller.Advertised, true
	}
	for _, l := range b.Listeners {
		if l.Name == c.Caller.Listener {
			return server.Endpoint{Host: l.Host, Port: l.Port}, true
		}
	}
	return server.Endpoint{}, false
}

// controller is the node that clients send their admin requests to. Every node
// takes them and passes them on, so it is always this one.
func (c *call) controller() int32 { return c.opts.NodeID }
