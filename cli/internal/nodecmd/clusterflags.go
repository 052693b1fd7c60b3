package nodecmd

import (
	"net"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/log"
)

// clusterFlags makes a node a member of a cluster.
type clusterFlags struct {
	listen, advertise, join, rack string
	cert, key, ca                 string
	seeds, secret                 string
	emptyJoin                     bool // --join was given without an invitation
}

func (n *clusterFlags) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&n.listen, "node-listen", "", "host:port where the other nodes of a cluster connect, always over mutual TLS")
	f.StringVar(&n.advertise, "node-advertise", "", "host:port advertised to the other nodes (default: --node-listen)")
	f.StringVar(&n.seeds, "seeds", "", "node addresses of the cluster, separated by commas and the same on all nodes; an empty node joins them")
	f.StringVar(&n.secret, "node-secret-file", "", "file with the secret by which nodes with --seeds recognize each other")
	f.StringVar(&n.join, "join", "", "invitation from millrace cluster invite; ignored once the node has joined")
	f.StringVar(&n.rack, "rack", "", "rack or zone of this node; a partition's replicas are distributed over racks")
	f.StringVar(&n.cert, "node-tls-cert", "", "PEM certificate shown to other nodes (default: one that the cluster issues)")
	f.StringVar(&n.key, "node-tls-key", "", "PEM key of --node-tls-cert")
	f.StringVar(&n.ca, "node-tls-ca", "", "PEM file with the CAs of the other nodes' certificates")
	term.CheckFirst(c, n.check)
}

// check rejects flags that would otherwise start something else than the operator meant.
func (n *clusterFlags) check(c *cobra.Command) error {
	given := c.Flags().Changed
	_, _, malformed := net.SplitHostPort(n.listen)
	n.emptyJoin = given("join") && strings.TrimSpace(n.join) == ""
	switch {
	case n.listen != "" && malformed != nil:
		return term.Usagef("--node-listen %q: write HOST:PORT, such as a.example:9190", n.listen)
	case given("seeds") && strings.Trim(n.seeds, ", ") == "":
		return term.Usagef("--seeds is empty: list the node addresses of the cluster, such as a.example:9190,b.example:9190,c.example:9190")
	case *n != (clusterFlags{}) && given("brokers"):
		return term.Usagef("--brokers runs the pipeline as a client, not as a node: leave out --seeds, --join, --rack and the --node flags")
	case (n.listen != "" || given("join") || n.seeds != "") && !given("data"):
		return term.Usagef("a node of a cluster needs --data: the directory for its replicas")
	}
	return nil
}

func (n *clusterFlags) options() log.ClusterOptions {
	return log.ClusterOptions{
		Listen: n.listen, Advertised: n.advertise, Join: strings.TrimSpace(n.join), Rack: n.rack,
		CertFile: n.cert, KeyFile: n.key, CAFile: n.ca,
		Seeds: strings.FieldsFunc(n.seeds, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }), SecretFile: n.secret,
		// --join "$(millrace cluster invite)" after a failed invite must not found a new cluster.
		NeverFound: n.emptyJoin,
	}
}
