package pipelines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/pipeview"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// maxRemote bounds the pipelines of a survey, each of which costs four requests or more.
const maxRemote = 200

// remote is what the log knows of a pipeline that runs elsewhere.
type remote struct {
	Pipeline
	observer *engine.Observer
	position int64 // the sum of its committed offsets
	err      error // why the figures are missing
}

// readRemote returns the pipelines that c can see, by name. It can return some with an error. It
// continues with the observers of earlier trends.
func readRemote(ctx context.Context, c *client.Client, earlier map[string]trend) ([]*remote, error) {
	all, err := findRemote(ctx, c)
	if len(all) > maxRemote {
		all, err = all[:maxRemote], fmt.Errorf("it is limited to %d of %d pipelines; see the groups for the others", maxRemote, len(all))
	}
	var reading sync.WaitGroup
	for _, p := range all {
		p.observer = cmp.Or(earlier[p.Name].observer, engine.Observe(p.Name))
		reading.Go(func() {
			var o engine.Overview
			if o, p.err = p.observer.Overview(ctx, c.Cluster()); p.err == nil {
				p.Pipeline, p.position = pipeview.Of(p.Name, o), o.Offsets
			}
		})
	}
	reading.Wait()
	all = slices.DeleteFunc(all, func(p *remote) bool { return errors.Is(p.err, client.ErrNotAuthorized) })
	for _, p := range all {
		err = cmp.Or(err, p.err)
	}
	return all, err
}

// findRemote returns the groups that have a splits topic.
func findRemote(ctx context.Context, c *client.Client) ([]*remote, error) {
	listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, c.Cluster())
	if err != nil {
		return nil, err
	}
	topics, err := c.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	states := map[string]engine.Status{}
	for _, g := range listed.Groups {
		states[g.Group] = groupStatus(g.GroupState)
	}
	var all []*remote
	for _, t := range topics {
		if name, ok := strings.CutSuffix(t.Name, topicname.SplitsSuffix); ok && states[name] != "" {
			all = append(all, &remote{Pipeline: Pipeline{Name: name, State: states[name], History: []pipeview.Point{}}})
		}
	}
	slices.SortFunc(all, func(a, b *remote) int { return cmp.Compare(a.Name, b.Name) })
	return all, kerr.ErrorForCode(listed.ErrorCode)
}

// groupStatus translates a group's state, for a pipeline of which no more can be read.
func groupStatus(state string) engine.Status {
	switch state {
	case "Stable":
		return engine.StatusRunning
	case "Empty", "Dead":
		return engine.StatusStopped
	}
	return engine.StatusStarting
}
