package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// nodeTimeout is how long a node may take before it counts as not answering.
const nodeTimeout = 3 * time.Second

// ofPartitions are the kinds that a node which is down explains.
var ofPartitions = []clusterapi.ProblemKind{clusterapi.Offline, clusterapi.UnderMinISR, clusterapi.UnderReplicated}

// checkCluster reports whether the cluster has lost its majority.
func (r *Report) checkCluster(ctx context.Context, cluster client.Cluster) (noMajority bool) {
	v, err := logview.Open(ctx, cluster, logview.Options{Timeout: nodeTimeout})
	if err != nil {
		r.add(Problem{Kind: logUnreachable, Title: "The brokers do not answer", Cause: err.Error()})
		r.Unchecked = append(r.Unchecked, "nodes and partitions: the brokers do not answer")
		return false
	}
	c := v.Cluster(ctx)
	r.addCluster(c)
	r.Unchecked = append(r.Unchecked, v.Missing()...)
	return c.Stale
}

func (r *Report) addCluster(c logview.Cluster) {
	var absent []string
	for _, n := range c.Nodes {
		r.Nodes[string(n.State)]++
		if n.State != clusterapi.Up && n.OutOfSync > 0 {
			absent = append(absent, fmt.Sprintf("node %d is %s", n.ID, n.State))
		}
	}
	nth := map[string]int{} // a node can have several faults, and texts have numbers that change
	for _, found := range c.Diagnosis {
		subject := fmt.Sprint(found.Kind, found.Node)
		nth[subject]++
		p := Problem{Kind: string(found.Kind), Title: strings.ToUpper(found.Text[:1]) + found.Text[1:], subject: fmt.Sprint(found.Node, nth[subject])}
		p.Since, p.estimated = found.Since, true
		switch {
		case found.Kind == clusterapi.NoController && c.Stale:
			p.Cause = "without a majority of the voters there is no controller, and no leader can be replaced"
			p.Advice = "Start the nodes that are down; writes then resume by themselves. If they run, that node is cut off: open another node's console."
		case found.Kind == clusterapi.NodeDown:
			p.Cause = "it has stopped sending heartbeats, or was shut down"
		case found.Kind == clusterapi.TierFault: // names of objects are too long for a title
			p.Title = fmt.Sprintf("Tiered storage needs attention on node %d", found.Node)
			_, p.Cause, _ = strings.Cut(found.Text, ": ")
		case found.Kind == clusterapi.DiskFilling:
			p.Title = fmt.Sprintf("The disk of node %d is filling", found.Node)
			_, p.Cause, _ = strings.Cut(found.Text, ": ")
		case found.Kind == clusterapi.BackupOverdue:
			p.Title, p.Cause, _ = strings.Cut(p.Title, ": ")
		case found.Kind == clusterapi.BackupFaulty:
			p.Title, p.Cause = "Backups need attention", found.Text
		case slices.Contains(ofPartitions, found.Kind):
			p.Cause = strings.Join(absent, "; ")
		}
		r.add(p)
	}
}
