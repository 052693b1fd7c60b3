package workercmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
)

// overview describes a pipeline on the target's log.
func (t *target) overview(ctx context.Context, c *cobra.Command, cluster client.Cluster, from *engine.Observer) (engine.Overview, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	o, err := from.Overview(ctx, cluster)
	if errors.Is(err, context.DeadlineExceeded) {
		return o, fmt.Errorf("the brokers did not answer within %v (see millrace cluster info): %w", requestTimeout, err)
	}
	if t.inDirectory(c) && len(o.Workers) > 0 { // they have died with their log, before their sessions could expire
		o.Status = engine.StatusLost
		o.Since = o.LastCommit
		o.Workers = nil
		o.Awaited = nil
		for k := range o.Shards {
			o.Shards[k].Worker, o.Shards[k].Standbys = "", nil
		}
	}
	return o, t.explainUnknown(c, err)
}

// explainUnknown adds to engine.ErrUnknownPipeline where the command has looked, and what to do.
func (t *target) explainUnknown(c *cobra.Command, err error) error {
	if !errors.Is(err, engine.ErrUnknownPipeline) {
		return err
	}
	where := "at " + t.cluster.Brokers
	if t.inDirectory(c) {
		where = "in " + t.data
	}
	return fmt.Errorf("%w %s: give the name that its file has under pipeline (see millrace pipeline list)", err, where)
}

// missingToObserve names the ACLs whose lack has made an overview fail.
func missingToObserve(name string, denied error) string {
	if errors.Is(denied, kerr.GroupAuthorizationFailed) {
		return "that needs describe on the group " + name
	}
	return fmt.Sprintf("that needs describe on its source topics, and read on the topic %s.pipeline-status (%v)", name, denied)
}
