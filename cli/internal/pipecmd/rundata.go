package pipecmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// makeData creates the data directory. Without --data it is temporary, and is kept only if the
// run fails or leaves user topics.
func (f *runFlags) makeData(g *dsl.Graph) (err error) {
	if f.data != "" {
		return os.MkdirAll(f.data, 0o755)
	}
	f.data, err = os.MkdirTemp("", "millrace-"+g.Name+"-")
	return err
}

func (f *runFlags) stateDir(g *dsl.Graph) string { return filepath.Join(f.data, "state", g.Name) }

// discard removes the data directory if remove is set.
func (f *runFlags) discard(remove bool) error {
	if !remove {
		return nil
	}
	return os.RemoveAll(f.data)
}

// hasTopics reports whether the log has topics other than internal ones and the pipeline's own.
func hasTopics(ctx context.Context, g *dsl.Graph, cluster client.Cluster) bool {
	all, err := client.New(cluster, client.Options{}).ListTopics(ctx)
	return err != nil || slices.ContainsFunc(all, func(t *client.Topic) bool {
		return !t.Internal && t.Name != g.Name+topicname.SplitsSuffix && t.Name != g.Name+topicname.ChangelogSuffix
	})
}

// printDataLocation prints the last line of the summary.
func printDataLocation(t *term.Terminal, f *runFlags, temporary, removed bool) {
	w := t.Errors()
	switch remote := f.remote.Brokers != ""; {
	case removed && remote: // it was a cache
	case f.member: // the directory is only a part of the cluster's data
	case removed:
		fmt.Fprintln(w, "this run saved no state; with --data DIR the next run resumes where it stopped")
	case remote:
		fmt.Fprintf(w, "state: %s (a cache of the log; safe to delete)\n", f.data)
	case temporary:
		fmt.Fprintf(w, "data: %s (millrace server --data %s serves its topics to Kafka clients; delete it when you are done)\n", f.data, f.data)
	default:
		fmt.Fprintf(w, "data: %s (millrace server --data %s serves it to Kafka clients)\n", f.data, f.data)
	}
}
