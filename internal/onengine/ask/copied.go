package ask

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/dbcopy"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/onengine/infer"
	"github.com/millrace/millrace/internal/tabletopic"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// copyState is what a query needs of the state that a sink keeps for each table of a copied database.
type copyState struct {
	Source dbcopy.Table
	Stale  bool
	Own    tabletopic.Copy
}

// declareCopy gives a topic that is the copy of a database's table the types of that table, which JSON does not show.
// It skips the records that a snapshot has replaced, since they can have other columns.
func (p *Plan) declareCopy(ctx context.Context) error {
	t := p.topic
	state, err := t.findCopy(ctx)
	if state == nil {
		return err
	}
	whole := state.Own.Old == nil
	for tp, end := range t.ends {
		whole = whole && end >= state.Own.To[tp.Partition]
	}
	if state.Stale || !whole {
		p.notef(incomplete+"%s lacks changes of its table until a new snapshot has arrived; see millrace pipeline status", t.name)
	}
	if !whole {
		return nil
	}
	t.rewritten = state.Own.From
	for tp, start := range t.starts {
		t.starts[tp] = max(start, t.rewritten[tp.Partition])
	}
	var types []columnar.Column
	for _, c := range state.Source.Columns {
		chosen := slices.ContainsFunc(p.settings.Types, func(own columnar.Column) bool { return strings.HasPrefix(own.Name+".", c.Name+".") })
		wide := c.Numeric && c.Type.Kind == columnar.String // only its values tell whether a decimal holds them
		if !chosen && !wide {
			types = append(types, columnar.Column{Name: c.Name, Type: c.Type})
		}
	}
	p.settings.Types = append(types, p.settings.Types...)
	return nil
}

// findCopy returns nil unless the topic is a copy whose state the user can read.
func (t *topicInput) findCopy(ctx context.Context) (*copyState, error) {
	topics, _ := t.client.ListTopics(ctx) // another topic's fault must not fail the query
	self := slices.IndexFunc(topics, func(other *client.Topic) bool { return other.Name == t.name })
	if self < 0 {
		return nil, ctx.Err()
	}
	for _, states := range topics {
		prefix, _, _ := strings.Cut(states.Name, tabletopic.StatesSchema)
		if !strings.Contains(states.Name, tabletopic.StatesTable) || !strings.HasPrefix(t.name, prefix) {
			continue
		}
		value, err := t.lastState(ctx, states.Name)
		if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
			return nil, err
		}
		var state copyState
		if json.Unmarshal(value, &state) == nil && state.Own.TopicID == fmt.Sprintf("%x", topics[self].ID) {
			return &state, nil
		}
	}
	return nil, nil
}

// lastState searches from the end, since each delivery writes the states of its tables.
func (t *topicInput) lastState(ctx context.Context, states string) (value []byte, _ error) {
	starts, ends, err := infer.Bounds(ctx, t.client, states)
	tp := client.TopicPartition{Topic: states}
	reader := logrange.Reader{Client: t.client, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: 5 * time.Millisecond}}
	for size := int64(256); err == nil && value == nil && starts[tp] < ends[tp]; size *= 8 {
		from := max(starts[tp], ends[tp]-size)
		err = reader.Read(ctx, logrange.Offsets{tp: from}, logrange.Offsets{tp: ends[tp]}, func(_ client.TopicPartition, r *client.Records) error {
			if string(r.Key) == t.name {
				value = append(value[:0], r.Value...)
			}
			return nil
		})
		ends[tp] = from
	}
	return value, err
}
