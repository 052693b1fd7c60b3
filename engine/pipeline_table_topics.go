package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/internal/wait"
)

// describedLasts is how long the topics of a pattern share one look at the other pipelines. Their first records arrive together.
const describedLasts = time.Second

// streamCheck refuses a source that reads a table's topic as a stream, since every version of a row would count. It
// looks at three things, in this order:
//
//  1. The headers of the records, which a sink writes for a table, and for a stream in a compacted topic.
//  2. The sinks that other pipelines describe in their status topics, for the records of earlier releases.
//  3. The topic's cleanup.policy, for the records of other producers.
//
// An empty topic can still become either, so its first records are checked again. So is every batch with a table's
// header. The check is safe for concurrent use.
type streamCheck struct {
	plan   *plan.Plan
	client *client.Client

	lock   wait.Lock
	passed map[string]bool // the topics that have records, and hold streams

	others      map[string][]outputs.Sink // by pipeline
	describedAt time.Time
}

func newStreamCheck(p *plan.Plan, c *client.Client) *streamCheck {
	return &streamCheck{plan: p, client: c, lock: wait.NewLock(), passed: map[string]bool{}}
}

// checkAll checks the last records of each topic that a source names. A topic that a pattern matches is checked once it is read.
func (c *streamCheck) checkAll(ctx context.Context) error {
	for _, f := range c.plan.Sources {
		if !c.plan.NeedsStreamTopic(f.Head) {
			continue
		}
		for _, topic := range c.plan.SourceTopics(f.Head).Names() {
			contents, hasRecords, err := overview.LastContents(ctx, c.client, topic)
			if err == nil {
				err = c.check(ctx, f.Head, topic, contents, hasRecords)
			}
			if err != nil {
				return fmt.Errorf("source %s: %w", f.Head.Name, err)
			}
		}
	}
	return nil
}

// checkRead is the dataflow.StreamCheck.
func (c *streamCheck) checkRead(ctx context.Context, source *dsl.Node, topic string, contents sinkwatermark.Contents) error {
	return c.check(ctx, source, topic, contents, true)
}

func (c *streamCheck) check(ctx context.Context, source *dsl.Node, topic string, contents sinkwatermark.Contents, hasRecords bool) error {
	if format, _ := contents.Key(); format != "" {
		return readAsStream(source, topic, "a pipeline writes a table to it", contents)
	}
	if !c.lock.Acquire(ctx) {
		return context.Cause(ctx)
	}
	defer c.lock.Release()
	if c.passed[topic] && !contents.IsTable() {
		return nil
	}
	writer, described, err := c.describedContents(ctx, topic)
	switch {
	case err != nil:
		return err
	case described.IsTable():
		return readAsStream(source, topic, "pipeline "+writer+" writes a table to it", described)
	case contents.IsTable():
		return readAsStream(source, topic, "a pipeline writes a table to it", contents)
	case hasRecords && contents == "" && described == "":
		configs, err := c.client.TopicConfigs(ctx, topic)
		if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
			return fmt.Errorf("find out whether topic %s is compacted: %w", topic, err)
		}
		if strings.Contains(configs["cleanup.policy"], "compact") {
			return readAsStream(source, topic, "it is compacted, as the topic of a table is", "")
		}
	}
	c.passed[topic] = hasRecords
	return nil
}

// describeOthers reads the sinks of the other pipelines. It cannot see the pipelines that ACLs hide.
func (c *streamCheck) describeOthers(ctx context.Context, topic string) error {
	pipelines, err := ListPipelines(ctx, c.client.Cluster())
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return fmt.Errorf("list the pipelines: %w", err)
	}
	others := map[string][]outputs.Sink{}
	for _, name := range slices.DeleteFunc(pipelines, func(name string) bool { return name == c.plan.Graph.Name }) {
		described, err := outputs.Read(ctx, c.client.Cluster(), name)
		if errors.Is(err, outputs.ErrNone) || errors.Is(err, outputs.ErrInvalid) || errors.Is(err, client.ErrNotAuthorized) {
			continue
		} else if err != nil {
			return fmt.Errorf("find the writers of topic %s: %w", topic, err)
		}
		others[name] = described.Sinks
	}
	c.others, c.describedAt = others, time.Now()
	return nil
}

// describedContents returns what other pipelines write to a topic, and the writer's name if that is a table. A sink that
// forwards records can write either kind.
func (c *streamCheck) describedContents(ctx context.Context, topic string) (writer string, contents sinkwatermark.Contents, err error) {
	if !c.plan.Matches(topic) || time.Since(c.describedAt) >= describedLasts {
		if err := c.describeOthers(ctx, topic); err != nil {
			return "", "", err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		for _, sink := range c.others[name] {
			switch {
			case sink.Topic != topic || sink.Forwards():
			case sink.Table:
				return name, sinkwatermark.TableOf(sinkwatermark.TextKeys, sink.Key), nil
			default:
				contents = sinkwatermark.Stream
			}
		}
	}
	return "", contents, nil
}

// readAsStream returns the refusal of a source, with the lines for both ways to read its topic.
func readAsStream(source *dsl.Node, topic, evidence string, contents sinkwatermark.Contents) error {
	if connector.LogTopics(source.Source).IsSeveral() {
		return fmt.Errorf("topic %s is read as a stream, but %s, so every version of a row would count; leave it out of the topics of source %s, "+
			`as a list does with "!%[1]s"; or, to take each change as a row, set changes: true beside their name`, topic, evidence, source.Name)
	}
	format, key := contents.Key()
	action, lines := "give the source", []string{"record: {record_key: key}", "table: {key: record_key}"}
	if len(key) > 0 {
		var names, undeclared []string
		for _, column := range key {
			names = append(names, yamltext.Scalar(column))
			if source.Schema.Index(column) < 0 {
				undeclared = append(undeclared, yamltext.Scalar(column))
			}
		}
		lines = []string{"table: {key: [" + strings.Join(names, ", ") + "]}"}
		if format != sinkwatermark.TextKeys {
			lines = append(lines, fmt.Sprintf("topic: {name: %s, key_format: %s}", yamltext.Scalar(topic), yamltext.Scalar(format)))
		}
		if undeclared != nil {
			action = "declare " + strings.Join(undeclared, ", ") + " in the schema, and " + action
		}
	}
	return fmt.Errorf("topic %s is read as a stream, but %s, so every version of a row would count; to read the table, %s\n  %s\n"+
		"or, to take each change as a row, and each delete as an error row,\n  topic: {name: %s, changes: true}",
		topic, evidence, action, strings.Join(lines, "\n  "), yamltext.Scalar(topic))
}
