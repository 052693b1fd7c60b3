package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/log/client"
)

// skipOutdated makes a pipeline that begins to read a topic skip what earlier rewinds of its writers have outdated.
// Any other take-over sends no request.
func (r *runner) skipOutdated(ctx context.Context, found *committed.RecoveryScan) error {
	if r.Distributed() { // the take-over before the layout has done it
		return nil
	}
	var topics []string
	for _, topic := range r.Last.NewTopics() {
		end, err := outputs.MarkEnd(ctx, r.Client, topic)
		if err != nil {
			return err
		}
		if end != nil && slices.ContainsFunc(end.Offsets, func(offset int64) bool { return offset > 0 }) {
			topics = append(topics, topic)
		}
	}
	if topics == nil {
		return nil
	}
	pipelines, err := ListPipelines(ctx, r.Client.Cluster())
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return fmt.Errorf("list the pipelines: %w", err)
	}
	for _, name := range slices.DeleteFunc(pipelines, func(name string) bool { return name == r.Plan.Graph.Name }) {
		rewinds, err := overview.RewoundOutputs(ctx, r.Client, name, topics)
		if err != nil {
			return fmt.Errorf("look for records that a rewind of pipeline %s has outdated: %w", name, err)
		}
		r.Last.SkipOutdated(found, rewinds)
	}
	return nil
}
