package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Deletion is the removal of a pipeline from the log.
type Deletion struct {
	overview.Holdings
	// Lost is set if the last worker has vanished without a report, and so may only be frozen or cut off.
	Lost bool
	// Outdated lists the topics that Run creates or appends to. They record which output records the pipeline's rewinds
	// have outdated, so that later readers still skip those records.
	Outdated []string
	// Remains is the topic in which Run lists the topics and receivers that have the pipeline's rows, so that no later
	// pipeline writes those rows again. It is "" if there are none.
	Remains string
	// KeepsGroup is set if the group of the pipeline's name is another program's, so that the pipeline has never run.
	KeepsGroup bool

	remains []overview.Remains
	rewinds []committed.ChainRewind
	needs   access.Needs
	client  *client.Client
}

// PlanDeletion returns what deleting a pipeline would remove, and changes nothing. It fails while the pipeline has
// workers, or if the caller lacks the rights on a topic. It fails with ErrUnknownPipeline if nothing is left of the
// pipeline. principal only appears in errors.
func PlanDeletion(ctx context.Context, cluster client.Cluster, pipeline, principal string) (*Deletion, error) {
	d := &Deletion{needs: access.Needs{Pipeline: pipeline, Principal: principal}, client: client.New(cluster, client.Options{})}
	var err error
	if d.Holdings, err = overview.New(pipeline, nil).Holdings(ctx, d.client); err != nil {
		return nil, err
	}
	if d.Held {
		return nil, fmt.Errorf("an unfinished command holds pipeline %s, whose workers may be waiting: run `millrace pipeline resume %[1]s`, and stop them", pipeline)
	}
	if err := d.checkStopped(ctx); err != nil {
		return nil, err
	}
	offsets, err := d.client.FetchOffsets(ctx, pipeline, false)
	if err != nil && !errors.Is(err, kerr.GroupAuthorizationFailed) { // Run names the missing rights
		return nil, err
	}
	d.KeepsGroup = committed.BelongsToOthers(offsets)
	if d.remains, err = overview.RemainsOf(ctx, d.client, pipeline); err != nil {
		return nil, err
	}
	if len(d.remains) > 0 {
		d.Remains = pipeline + topicname.DeletedSuffix
	}
	if err := d.checkRights(ctx); err != nil {
		return nil, err
	}
	if err := d.findRewinds(ctx); err != nil {
		return nil, err
	}
	return d, nil
}

// Run writes the topics Outdated and Remains, deletes the group, calls elsewhere to remove what the pipeline has outside the log,
// and deletes the topics. After a failure or a crash, a new Deletion removes the rest.
//
// The brokers refuse to delete the group if a worker has joined meanwhile. Deleting the group does no harm, since the
// splits topic has copies of its offsets. So if elsewhere fails before it has removed anything, the pipeline can still
// run.
func (d *Deletion) Run(ctx context.Context, elsewhere func() error) error {
	switch err := d.writeRecords(ctx); {
	case errors.Is(err, client.ErrNotAuthorized):
		return d.needs.DeletionDenied(nil, d.written())
	case err != nil:
		return fmt.Errorf("%w; nothing was deleted", err)
	}
	switch err := d.deleteGroup(ctx); {
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return d.needs.DeletionDenied(nil, nil)
	case errors.Is(err, kerr.NonEmptyGroup):
		return fmt.Errorf("pipeline %s has a worker again, so nothing was deleted: stop it first", d.needs.Pipeline)
	case err != nil:
		return err
	}
	if err := elsewhere(); err != nil {
		return err
	}
	for _, topic := range d.Topics {
		if err := d.client.DeleteTopics(ctx, topic); err != nil && !errors.Is(err, client.ErrUnknownTopic) {
			return fmt.Errorf("%w; repeat the command to delete the rest", err)
		}
	}
	return nil
}

func (d *Deletion) deleteGroup(ctx context.Context) error {
	if d.KeepsGroup {
		return nil
	}
	return d.client.DeleteGroup(ctx, d.needs.Pipeline)
}

// writeRecords writes what later pipelines must know of this one.
func (d *Deletion) writeRecords(ctx context.Context) error {
	for _, r := range d.rewinds {
		if err := overview.KeepRewind(ctx, d.client, r); err != nil {
			return fmt.Errorf("record which records of topic %s are outdated: %w", r.Topic, err)
		}
	}
	if err := overview.KeepRemains(ctx, d.client, d.needs.Pipeline, d.remains); err != nil {
		return fmt.Errorf("record which topics have the pipeline's results: %w", err)
	}
	return nil
}

// written returns the topics that writeRecords writes.
func (d *Deletion) written() []string {
	if d.Remains == "" {
		return d.Outdated
	}
	return append(slices.Clone(d.Outdated), d.Remains)
}

// findRewinds finds the rewinds whose outdated records are still in their topics.
func (d *Deletion) findRewinds(ctx context.Context) error {
	all, err := overview.RewoundOutputs(ctx, d.client, d.needs.Pipeline, func(string) bool { return true })
	if err != nil {
		return err
	}
	for _, r := range all {
		if _, err := d.client.DescribeTopic(ctx, r.Topic); errors.Is(err, client.ErrUnknownTopic) {
			continue
		}
		has, err := r.HasRecords(ctx, d.client)
		if err != nil {
			return err
		}
		if has {
			d.rewinds, d.Outdated = append(d.rewinds, r), append(d.Outdated, r.Topic+topicname.OutdatedSuffix)
		}
	}
	slices.Sort(d.Outdated)
	d.Outdated = slices.Compact(d.Outdated)
	return nil
}

func (d *Deletion) checkStopped(ctx context.Context) error {
	o, err := overview.New(d.needs.Pipeline, nil).Overview(ctx, d.client)
	if err != nil && !errors.Is(err, ErrUnknownPipeline) {
		return err
	}
	d.Lost = o.Status == StatusLost
	var names []string
	for _, w := range o.Workers {
		names = append(names, strconv.Quote(w.Name))
	}
	if len(names) == 0 {
		return nil
	}
	if len(names) == 1 {
		return fmt.Errorf("pipeline %s still has the worker %s, which would start it from scratch: stop that worker, or remove the file from its directory "+
			"and send it SIGHUP; one that was killed counts until its session expires", d.needs.Pipeline, names[0])
	}
	return fmt.Errorf("pipeline %s still has the workers %s, which would start it from scratch: stop them, or remove its file from their directory "+
		"and send them SIGHUP; one that was killed counts until its session expires", d.needs.Pipeline, strings.Join(names, ", "))
}

func (d *Deletion) checkRights(ctx context.Context) error {
	rights, err := d.client.TopicRights(ctx, slices.Concat(d.Hidden, d.Topics)...)
	if err != nil {
		return err
	}
	var denied []string
	for topic, has := range rights {
		if !has.Missing && has.Allowed&client.DeleteOperation == 0 {
			denied = append(denied, topic)
		}
	}
	if len(denied) > 0 {
		return d.needs.DeletionDenied(denied, d.written())
	}
	return nil
}
