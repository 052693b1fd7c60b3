// Package errorreplay is the side of a redrive that runs in the command `replay-errors`. It chooses the dead letters,
// previews their effects, asks the workers to redrive them, and collects the outcomes.
package errorreplay

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Filter selects dead letters. The zero value selects all.
type Filter struct {
	Since        time.Time // by the letter's timestamp
	Source, Node string    // as the letter names them
}

// Options configures Plan.
type Options struct {
	Filter
	Plan      *plan.Plan
	Client    *client.Client
	Log       *committed.Log
	Connector func(*dsl.Node) connectors.Env
	Principal string

	// MaxRecords and MaxBytes bound the records that wait at once, since every worker holds them in memory.
	MaxRecords, MaxBytes int
}

// Replay is a planned redrive of a pipeline's dead letters. Its exported fields are the preview.
type Replay struct {
	Version string   `json:"version"` // the version of the pipeline that the preview is about
	Topics  []string `json:"topics"`  // the topics that hold the letters
	// Records is how many records will enter. Letters counts their letters by source, node and cause.
	Records int     `json:"records"`
	Letters []Count `json:"letters"`
	// Unreplayable counts the letters that cannot be redriven, by reason.
	Unreplayable []Count `json:"not_replayable"`
	// Left is the number of letters beyond the limit of one redrive.
	Left int `json:"left"`
	// Effects describes what the records do to each operator with state and to each sink.
	Effects  []Effect `json:"effects"`
	Warnings []string `json:"warnings"`
	// Readers names the other pipelines that read the topics which get rows.
	Readers []string `json:"readers,omitempty"`
	// Earlier is what has become of the records of earlier redrives.
	Earlier Outcomes `json:"earlier"`

	options    Options
	router     *redrive.Router
	stamp      deadletter.Stamp
	topics     []*deadletter.Topic
	book       *deadletter.Book
	requests   []*redrive.Request // the requests that Start will write
	awaited    []*redrive.Request // the requests that Start has written, and the requests that earlier commands have left waiting
	tooLarge   map[string]bool    // the requests that the redrive topic has rejected for their size, by key
	newLetters map[failure]string // the node and cause of each letter written since the preview; see followExchange

	oldestLetter uint64 // the least epoch of the pipeline's letters, whatever the filter
}

// Plan reads the dead letters, and changes nothing.
func Plan(ctx context.Context, o Options) (*Replay, error) {
	name := o.Plan.Graph.Name
	if !o.Plan.HasDeadLetters() {
		return nil, fmt.Errorf("pipeline %s writes its error rows to no topic, and only those in a topic can be reprocessed: add a sink such as {from: errors, topic: %[1]s-errors}", name)
	}
	r := &Replay{Version: committed.Version(o.Plan), options: o, newLetters: map[failure]string{}, book: deadletter.NewBook(o.Client, o.Plan.RedriveTopic())}
	have, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	if !have[o.Plan.RedriveTopic()].Missing {
		if err := r.book.Read(ctx, client.HighWatermark); err != nil {
			return nil, err
		}
	}
	r.awaited, r.Earlier = r.book.Waiting(), r.earlier()
	r.oldestLetter = math.MaxUint64
	s := r.newSelection()
	for _, t := range r.topics {
		r.Topics = append(r.Topics, t.Name)
		if have[t.Name].Missing {
			continue
		}
		clear(s.equal)
		if err := t.Read(ctx, client.LastStable, s.consider); err != nil {
			return nil, err
		}
	}
	if err := s.fetchOriginals(ctx); err != nil {
		return nil, err
	}
	r.describe(s)
	return r, nil
}

// open checks the ACLs, and reads what the pipeline has committed. It returns the rights on the topics.
func (r *Replay) open(ctx context.Context) (have map[string]client.TopicRights, err error) {
	o := r.options
	if r.topics, err = deadletter.OpenTopics(ctx, o.Client, o.Plan, o.Connector); err != nil {
		return nil, err
	}
	needs := r.needs()
	if have, err = o.Client.TopicRights(ctx, needs.TopicNames()...); err != nil {
		return nil, err
	}
	if have[o.Plan.SplitsTopic()].Missing {
		return nil, fmt.Errorf("%s: %w", o.Plan.Graph.Name, overview.ErrUnknownPipeline)
	}
	if err := needs.CheckTopics(have); err != nil {
		return nil, err
	}
	last, err := o.Log.ReadEpoch(ctx)
	if err != nil {
		return nil, err
	}
	r.router = last.Rewinds.Router()
	r.stamp, err = deadletter.NewStamp(ctx, o.Client, o.Plan, r.Version)
	return have, err
}

func (r *Replay) needs() access.Needs {
	p := r.options.Plan
	n := access.Needs{Pipeline: p.Graph.Name, Principal: r.options.Principal, Topics: []plan.Topic{
		plan.Compacted(p.RedriveTopic()), plan.Compacted(p.StatusTopic()), {Name: p.SplitsTopic(), Reads: true},
	}}
	for _, t := range r.topics {
		n.Topics = append(n.Topics, plan.Topic{Name: t.Name, Reads: true})
	}
	for _, f := range p.Sources {
		for _, topic := range p.SourceTopics(f.Head).Names() {
			n.Topics = append(n.Topics, plan.Topic{Name: topic, Reads: true})
		}
	}
	return n
}

// Start hands the records to the workers. If no worker runs, the records enter at the next run. Any number of commands
// may do this for the same letters, even concurrently or after a crash: each letter is redriven once.
func (r *Replay) Start(ctx context.Context) error {
	tooLarge, err := r.book.Ask(ctx, r.requests)
	if err == nil {
		err = r.book.Expire(ctx, r.oldestLetter)
	}
	if errors.Is(err, client.ErrNotAuthorized) {
		return fmt.Errorf("%w; reprocessing needs create, read and write on the topic %s", err, r.options.Plan.RedriveTopic())
	} else if err != nil {
		return fmt.Errorf("write to %s: %w", r.options.Plan.RedriveTopic(), err)
	}
	r.tooLarge = map[string]bool{}
	for _, q := range tooLarge {
		r.tooLarge[q.Key] = true
	}
	r.awaited, r.requests = slices.Concat(r.awaited, r.requests), nil
	return statuslog.NewTopic(r.options.Plan.Graph.Name).AskForRedrive(ctx, r.options.Client)
}
