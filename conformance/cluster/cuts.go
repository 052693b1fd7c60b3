package cluster

import "fmt"

// Cut drops all packets from one node to another. The sender gets no error.
func (c *Cluster) Cut(from, to *Node) {
	c.t.Helper()
	to.drop("cut", "input", "ip saddr "+from.ip)
}

// CutConnections drops the connections that one node opens to another, like a wrong firewall rule. Those in
// the other direction keep working.
func (c *Cluster) CutConnections(from, to *Node) {
	c.t.Helper()
	to.drop("cut", "input", "ip saddr "+from.ip+" tcp dport "+fmt.Sprint(peerPort))
}

// Isolate cuts a node off from all other nodes. Clients still reach it.
func (c *Cluster) Isolate(n *Node) {
	c.t.Helper()
	for _, other := range c.Nodes() {
		if other != n {
			c.Cut(n, other)
			c.Cut(other, n)
		}
	}
}

// Disconnect drops all packets to and from the machine, like a pulled cable.
func (m *Machine) Disconnect() {
	m.nw.t.Helper()
	m.drop("cut", "input", "iifname eth0")
	m.drop("cut", "postrouting", "oifname eth0")
}

// Reconnect ends the cuts that drop packets at the machine.
func (m *Machine) Reconnect() {
	m.nw.t.Helper()
	m.deleteRules("cut")
}

// Heal ends all cuts.
func (nw *Network) Heal() {
	nw.t.Helper()
	for _, m := range nw.machines {
		m.Reconnect()
	}
}

// drop adds a filter rule to the named table in the machine's namespace.
func (m *Machine) drop(table, hook, match string) {
	m.nw.t.Helper()
	m.nw.configure(m.ns, "nft", fmt.Sprintf("table ip %s { chain %s { type filter hook %[2]s priority 0; %s drop; }; }", table, hook, match))
}

func (m *Machine) deleteRules(table string) {
	m.nw.t.Helper()
	m.nw.configure(m.ns, "nft", fmt.Sprintf("add table ip %s; delete table ip %[1]s", table))
}
