package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/spec"
)

const (
	copyBytes   = 32 << 20         // of a delivery
	copyTimeout = 15 * time.Minute // of a transaction: Kafka's default limit, since one can hold a whole table
)

// copies is the pertable.Target of a sink whose name has {table}.
//
// It cannot write in the epoch's transaction, since it must read a topic to find the keys that a snapshot lacks. So
// each step is a transaction of its own, which also writes the copy's state to a compacted topic.
type copies struct {
	env      connectors.Env
	format   connectors.Format
	template string
	states   string // that topic; its keys are the names of the others
	client   *client.Client
	txn      *client.TxnProducer
}

func planCopies(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	name := in.Config.Get("name")
	states := connector.TopicTemplate(name.Text).States()
	if !strings.Contains(name.Text, "{table}") || checkCopyName(states) != nil {
		return nil, spec.Errorf(name.Pos, "topic-name", `behind a source with tables, want a name such as "shop.{table}": {table}, optionally {schema}, letters, digits, and . _ -`)
	}
	if in.Format.Name != "json" {
		return nil, spec.Errorf(in.Config.Pos, "bad-value", "the topics of a source with tables are in JSON; remove format")
	}
	if err := pertable.Refuse(in.Config, "suffix", "max_topics", "timestamp", "headers", keyFormatOption, partitionByOption); err != nil {
		return nil, err
	}
	config := pertable.Config{Options: copysink.Options{Template: copysink.Template{Table: name.Text}}}
	config.CheckName = func(n pertable.Name) error { return checkCopyName(n.Table) }
	config.Open = func(_ context.Context, env connectors.Env) (pertable.Target, error) {
		cs := &copies{env: env, format: in.Format, template: name.Text, states: states, client: client.New(Cluster(env), client.Options{Logger: env.Logger})}
		cs.txn = cs.client.NewTxnProducer(client.TxnOptions{TransactionalID: cs.transactionalID(), Timeout: copyTimeout})
		return cs, nil
	}
	plan := config.Plan(&connectors.OutboxPlan{MaxBytes: copyBytes}, "")
	plan.Check = nil // it has no log
	return plan, nil
}

// keepsNames reports whether old records have no member that is renamed or gone.
func keepsNames(from, to *dbcopy.Table) bool {
	return !slices.ContainsFunc(from.Columns, func(old dbcopy.Column) bool {
		return !slices.ContainsFunc(to.Columns, func(c dbcopy.Column) bool { return c.ID == old.ID && c.Name == old.Name })
	})
}

func checkCopyName(topic string) error {
	if !topicname.Valid(topic) || strings.HasPrefix(topic, "_") || topicname.PipelineOf(topic) != "" {
		return &connectors.SetupError{Problem: fmt.Sprintf("%q is illegal or reserved as the name of a topic", topic), Fix: "rename the table, or exclude it"}
	}
	return nil
}

// List implements pertable.Target. It first fences the last writer.
func (cs *copies) List(ctx context.Context, _ string) (found []pertable.Copy, _ error) {
	if err := cs.txn.Init(ctx); err != nil {
		return nil, cs.failure(err)
	}
	states, err := cs.readStates(ctx)
	if err != nil {
		return nil, cs.failure(err)
	}
	topics, err := cs.client.ListTopics(ctx)
	if err != nil {
		return nil, cs.failure(err)
	}
	for _, t := range topics {
		c := pertable.Copy{Name: pertable.Name{Table: t.Name}}
		c.State, c.Err = pertable.ParseState(states[t.Name])
		if id := pertable.Own[copyState](c.State).TopicID; c.Err != nil || states[t.Name] != "" && (id == "" || id == idOf(t)) {
			found = append(found, c)
		}
	}
	return found, nil
}

func (cs *copies) readStates(ctx context.Context) (map[string]string, error) {
	if err := cs.client.EnsureTopics(ctx, newtopic.StatesSpec(cs.states)); err != nil {
		return nil, err
	}
	starts, ends, err := logrange.Bounds(ctx, cs.client, client.HighWatermark, client.TopicPartition{Topic: cs.states})
	if err != nil {
		return nil, err
	}
	states := map[string]string{}
	return states, cs.read(ctx, starts, ends, func(_ client.TopicPartition, r *client.Records) { states[string(r.Key)] = string(r.Value) })
}

// Create implements pertable.Target. It also looks for foreign records, which List would have to do in every topic.
func (cs *copies) Create(ctx context.Context, c pertable.Copy) error {
	if err := (&family{client: cs.client, compact: true}).ensure(ctx, c.Name.Table); err != nil {
		return cs.failure(err)
	}
	starts, ends, err := cs.bounds(ctx, c.Name.Table)
	if err != nil {
		return cs.failure(err)
	}
	if !maps.Equal(starts, ends) && !dbcopy.LinkOf(cs.env).TakesOver {
		return pertable.Foreign(cs.env, c.Name)
	}
	return cs.Save(ctx, c, c.State)
}

// Save implements pertable.Target. It commits the open transaction.
func (cs *copies) Save(ctx context.Context, c pertable.Copy, next pertable.State) error {
	err := cs.txn.Append(cs.states, 0, time.Now().UnixMilli(), []byte(c.Name.Table), []byte(next.String()))
	if err == nil {
		err = cs.txn.End(ctx, true)
	}
	return cs.failure(err)
}

// Close implements pertable.Target. It aborts an open transaction, for which consumers would wait until the next start.
func (cs *copies) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = cs.txn.Abandon(ctx) // otherwise the next Init does
	_ = cs.txn.Close()
}

func (cs *copies) transactionalID() string { return cs.env.Pipeline + "/sink/" + dbcopy.Owner(cs.env) }

// newSink returns what a sink of that one table would be.
func (cs *copies) newSink(topic string, shape pertable.Shape) (*sink, error) {
	format, _ := codec.Lookup(cs.format.Name) // JSON
	schema := shape.Schema()
	newEncoder, err := format.Encoders(schema, cs.format.Config)
	if err != nil {
		return nil, err
	}
	e, err := newEncoder(cs.env.Logger)
	if json, ok := e.(interface{ QuoteNonFinite() }); ok {
		json.QuoteNonFinite()
	}
	s := newSink(topic, e, nil)
	s.key = newKeyEncoder(schema, shape.KeyNames(), true)
	return s, err
}

func (cs *copies) bounds(ctx context.Context, topic string) (starts, ends logrange.Offsets, _ error) {
	n, err := cs.client.Partitions(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	return logrange.Bounds(ctx, cs.client, client.HighWatermark, logrange.Partitions(topic, int(n))...)
}

func (cs *copies) read(ctx context.Context, from, to logrange.Offsets, visit func(client.TopicPartition, *client.Records)) error {
	r := logrange.Reader{Client: cs.client, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: 5 * time.Millisecond}}
	return r.Read(ctx, from, to, func(tp client.TopicPartition, records *client.Records) error {
		visit(tp, records)
		return nil
	})
}

// failure tells what the user must mend from an outage, after which the sink begins again with List.
func (cs *copies) failure(err error) error {
	const allow = "an administrator can allow it with: millrace acl create --allow User:NAME --operation "
	var fix string
	switch {
	case err == nil, errors.Is(err, pertable.ErrStale), errors.As(err, new(*connectors.SetupError)):
		return err
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		fix = allow + "write --transactional-id " + cs.transactionalID()
	case errors.Is(err, client.ErrNotAuthorized):
		fix = allow + "create,read,write --topic '*'"
		if prefix, _, _ := strings.Cut(cs.template, "{"); prefix != "" {
			fix = allow + "create,read,write --topic " + prefix + " --pattern prefixed"
		}
		fix = "create the topics that `millrace lint --connect` prints, and restart the pipeline; or " + fix
	case errors.Is(err, client.ErrRecordRefused):
		fix = "raise the topic's max.message.bytes, or add large columns to exclude_columns"
	case errors.Is(err, kerr.InvalidTopicException), errors.Is(err, kerr.PolicyViolation):
		fix = "create the topic yourself, or exclude the table"
	case errors.Is(err, client.ErrUnsupported):
		fix = "use a cluster that has transactions"
	default:
		return connectors.Transient(err)
	}
	return &connectors.SetupError{Problem: err.Error(), Fix: fix}
}

func idOf(t *client.Topic) string { return fmt.Sprintf("%x", t.ID) }
