package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// planRouter plans a sink whose rows choose their topics. create returns the sink of one of them.
func planRouter(in connectors.SinkInput, prefix string, create newTopicSink) (*connectors.SinkPlan, error) {
	if strings.HasPrefix(prefix, "_") {
		return nil, spec.Errorf(in.Config.Get("name").Pos, "topic-name", "with suffix, name cannot begin with _, as the log's own topics do")
	}
	suffix, placedBy, fault := planSuffix(in)
	if fault != nil {
		return nil, fault
	}
	creating := wait.NewLock()
	return &connectors.SinkPlan{
		Guarantee: connectors.ExactlyOnce, TopicPrefix: prefix, Target: prefix + "*", PlacedBy: placedBy,
		Log: func(env connectors.Env) (connectors.LogSink, error) {
			f := &family{prefix: prefix, limit: int(in.Config.Get("max_topics").Int), compact: in.Table, creating: creating, members: map[string]bool{}}
			f.forwards, _ = connectors.Service[connector.ForwardedTopics](env)
			if cluster := Cluster(env); cluster != nil {
				f.client = client.New(cluster, client.Options{Logger: env.Logger})
			}
			return &router{ctx: context.Background(), family: f, suffix: suffix.New(), typ: suffix.Type(), reads: suffix.Columns(), routes: map[string]*route{},
				create: func(topic string) (*sink, error) {
					s, err := create(env, topic)
					if err == nil && f.client != nil {
						s.config, s.writesOldTimes = &topicConfig{client: f.client}, writesOldTimes(in.Config)
					}
					return s, err
				}}, nil
		},
	}, nil
}

// planSuffix compiles the option `suffix`, and returns SinkPlan.PlacedBy.
func planSuffix(in connectors.SinkInput) (_ *expr.Program, placedBy string, _ *spec.Error) {
	v := in.Config.Get("suffix")
	p, err := expr.Compile(v.Text, in.Schema, expr.Options{Deterministic: true, Zone: v.Zone})
	if fault, ok := errors.AsType[*expr.Error](err); ok {
		return nil, "", &spec.Error{Pos: v.At(fault.From), Msg: fault.Msg, Hint: fault.Hint, Rule: fault.Rule}
	}
	if k := p.Type().Kind; k != columnar.String && k != columnar.Int64 && k != columnar.Date && k != columnar.Bool {
		e := spec.Errorf(v.Pos, "type-mismatch", "suffix must be a string, int64, date or bool, not %s", p.Type())
		e.Hint = "convert it with string(...) or format_time(...)"
		return nil, "", e
	}
	outsideKey := slices.IndexFunc(p.Columns(), func(column string) bool {
		return !slices.ContainsFunc(in.Key, func(k spec.Value) bool { return k.Text == column })
	})
	if !in.Table || outsideKey < 0 {
		return p, "", nil
	}
	placedBy, isColumn := p.Column()
	if !isColumn {
		e := spec.Errorf(v.Pos, "table-key", "suffix computes with %s, which is not in the table's key", p.Columns()[outsideKey])
		e.Hint = "compute the suffix in a set before the sink, and name that column here"
		return nil, "", e
	}
	return p, placedBy, nil
}

// router gives each row to the sink of its topic. It belongs to one goroutine.
type router struct {
	ctx        context.Context // of Open, since Write has none
	family     *family
	suffix     *expr.Eval
	typ        columnar.Type // of the suffix
	create     func(topic string) (*sink, error)
	watermarks *watermarkHeaders // of all its sinks

	inputKeys *connector.RecordKeys // of the next Write

	routes map[string]*route // by topic
	used   []*route          // those with rows
	name   []byte            // reused

	// See forward.go.
	records *connector.ForwardedRecords // nil unless it forwards
	reads   []string                    // the suffix's columns
	listed  bool
	all     []string // reused
}

// route is a topic's sink, and its rows of the current batch.
type route struct {
	*sink
	rows []int32
}

// badTopic is why a row cannot go to its topic.
type badTopic struct{ error }

// Open implements connector.LogOpener.
func (r *router) Open(ctx context.Context) error {
	r.ctx = ctx
	return nil
}

// KeepKeys implements connector.KeyKeepingSink.
func (r *router) KeepKeys(keys *connector.RecordKeys) { r.inputKeys = keys }

// Write implements connectors.LogSink.
func (r *router) Write(b *columnar.Batch, out connectors.LogWriter, rowError func(row int32, err error)) error {
	for _, to := range r.used {
		to.rows = to.rows[:0]
	}
	r.used = r.used[:0]
	if r.records != nil && !hasRecords(b, r.records) {
		return errNoRecords
	}
	if err := r.sort(b, rowError); err != nil {
		return err
	}
	for _, to := range r.used {
		if r.records != nil {
			to.Forward(r.records)
		}
		to.KeepKeys(r.inputKeys)
		if err := to.Write(b.Select(to.rows), out, rowError); err != nil {
			return err
		}
	}
	return nil
}

// sort adds each row to its route. A retraction without one is dropped, since its row was never written.
func (r *router) sort(b *columnar.Batch, rowError func(row int32, err error)) error {
	suffixes, faults, err := r.suffix.Run(having(r.records, b, r.reads))
	if err != nil {
		return err
	}
	for row := range b.Selected() {
		if lacks(r.records, b, row, r.reads) { // any topic may have its key
			if err := r.addToAll(row, rowError); err != nil {
				return err
			}
			continue
		}
		var to *route
		retracts := b.Back != nil && b.Back[row]
		if fault := faults.Get(row); fault != nil {
			err = badTopic{fault}
		} else if suffixes.IsNull(int(row)) {
			err = errNoSuffix
		} else if r.name, err = appendText(append(r.name[:0], r.family.prefix...), r.typ, suffixes, row); err == nil {
			to, err = r.route(!retracts)
		}
		switch bad, isBad := err.(badTopic); {
		case err == nil:
			r.add(to, row)
		case !isBad:
			return err
		case !retracts:
			rowError(row, bad.error)
		}
	}
	return nil
}

func (r *router) add(to *route, row int32) {
	if len(to.rows) == 0 {
		r.used = append(r.used, to)
	}
	to.rows = append(to.rows, row)
}

var errNoSuffix = badTopic{errors.New(`the topic's suffix is null or empty; give it a default, as in kind ?? "other"`)}

// route returns the route to the topic r.name, which is created if create is set.
func (r *router) route(create bool) (*route, error) {
	if to := r.routes[string(r.name)]; to != nil {
		return to, nil
	}
	topic := string(r.name)
	switch err := topicname.Check(topic); {
	case topic == r.family.prefix:
		return nil, errNoSuffix
	case err != nil:
		return nil, badTopic{err}
	case slices.Contains(r.family.forwards.Sources, topic):
		return nil, badTopic{fmt.Errorf("the sink forwards from %s, so the record would come back again and again", topic)}
	case topicname.PipelineOf(topic) != "":
		return nil, badTopic{fmt.Errorf("%s is the name of a pipeline's internal topic", topic)}
	}
	if err := r.family.admit(r.ctx, topic, create); err != nil {
		return nil, err
	}
	s, err := r.create(topic)
	if err == nil {
		err = s.Open(r.ctx)
	}
	if err != nil {
		return nil, err
	}
	s.watermarks = r.watermarks
	// Where each day has a topic, the old ones are deleted.
	maps.DeleteFunc(r.routes, func(name string, to *route) bool { return !r.family.members[name] && len(to.rows) == 0 })
	r.routes[topic] = &route{sink: s}
	return r.routes[topic], nil
}

// Close implements connectors.LogSink.
func (*router) Close() error { return nil }
