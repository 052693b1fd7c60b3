package cli

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// A run without --data works in a temporary directory. Nobody needs that afterwards,
// unless the run failed and somebody wants to know why, or has topics that can be read.

// makeData makes the directory of the run's data.
func (f *runFlags) makeData(g *dsl.Graph) (err error) {
	if f.data != "" {
		return os.MkdirAll(f.data, 0o755)
	}
	f.data, err = os.MkdirTemp("", "millrace-"+g.Name+"-")
	return err
}

// discard removes the directory, if it is to go.
func (f *runFlags) discard(goes bool) error {
	if !goes {
		return nil
	}
	return os.RemoveAll(f.data)
}

// hasTopics says whether a log has topics beside the pipeline's own bookkeeping: results,
// or what other clients have written.
func hasTopics(ctx context.Context, g *dsl.Graph, cluster client.Cluster) bool {
	all, err := client.New(cluster, client.Options{}).ListTopics(ctx)
	return err != nil || slices.ContainsFunc(all, func(t *client.Topic) bool {
		return !t.Internal && t.Name != g.Name+topicname.SplitsSuffix && t.Name != g.Name+topicname.ChangelogSuffix
	})
}

// sayWhereDataIs ends the summary.
func (a *app) sayWhereDataIs(f *runFlags, temporary, removed bool) {
	w := a.term.errors()
	switch remote := f.remote.brokers != ""; {
	case removed && remote: // it was a cache
	case removed:
		fmt.Fprintln(w, "nothing is kept of this run; with --data DIR the next one goes on where it ended")
	case remote:
		fmt.Fprintf(w, "state: %s (a cache of what is in the log: it may go)\n", f.data)
	case temporary:
		fmt.Fprintf(w, "data: %s (millrace server --data %s serves its topics to Kafka clients; delete it when you are done)\n", f.data, f.data)
	default:
		fmt.Fprintf(w, "data: %s (millrace server --data %s serves it to Kafka clients)\n", f.data, f.data)
	}
}
