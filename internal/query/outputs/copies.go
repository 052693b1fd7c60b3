package outputs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/operators/columnar"
)

// CopyState is what a query needs of the state that a sink keeps for each table of a copied database.
type CopyState struct {
	UID    string // "" once the source no longer has a table of this name
	Source dbcopy.Table
	Stale  bool
	Own    connector.TopicCopy
}

// Numerics returns the columns of numbers that are copied as text. Only their values tell whether a decimal holds them.
func (s *CopyState) Numerics() (names []string) {
	for _, c := range s.Source.Columns {
		if c.Numeric && c.Type.Kind == columnar.String {
			names = append(names, c.Name)
		}
	}
	return names
}

// Schema returns the columns as the catalog lists them.
func (s *CopyState) Schema() *columnar.Schema {
	var columns []columnar.Column
	for _, c := range s.Source.Columns {
		columns = append(columns, columnar.Column{Name: c.Name, Type: c.Type})
	}
	schema, _ := columnar.NewSchema(columns...) // the sink has written rows with them
	return schema
}

// FindCopy returns nil unless a topic is a copy whose state the user can read.
func FindCopy(ctx context.Context, c *client.Client, name string) (*CopyState, error) {
	topics, _ := c.ListTopics(ctx) // another topic's fault must not fail the query
	self := slices.IndexFunc(topics, func(other *client.Topic) bool { return other.Name == name })
	if self < 0 {
		return nil, ctx.Err()
	}
	for _, states := range topics {
		prefix, _, _ := strings.Cut(states.Name, connector.StatesSchema)
		if !strings.Contains(states.Name, connector.StatesTable) || !strings.HasPrefix(name, prefix) {
			continue
		}
		if found, err := ReadCopies(ctx, c, states.Name, topics[self]); err != nil || found[name] != nil {
			return found[name], err
		}
	}
	return nil, nil
}

// ReadCopies returns the states of those topics that are copies. It searches from the end, since each delivery writes
// the states of its tables.
func ReadCopies(ctx context.Context, c *client.Client, states string, topics ...*client.Topic) (map[string]*CopyState, error) {
	tp := client.TopicPartition{Topic: states}
	var starts, ends logrange.Offsets
	_, err := c.DescribeTopic(ctx, states)
	if err == nil {
		starts, ends, err = logrange.Bounds(ctx, c, client.LastStable, tp)
	}
	reader := logrange.Reader{Client: c, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: 5 * time.Millisecond}}
	sought, found := map[string]*client.Topic{}, map[string]*CopyState{}
	for _, t := range topics {
		sought[t.Name] = t
	}
	for size := int64(256); err == nil && len(sought) > 0 && starts[tp] < ends[tp]; size *= 8 {
		from, last := max(starts[tp], ends[tp]-size), map[*client.Topic][]byte{}
		err = reader.Read(ctx, logrange.Offsets{tp: from}, logrange.Offsets{tp: ends[tp]}, func(_ client.TopicPartition, r *client.Records) error {
			if t := sought[string(r.Key)]; t != nil {
				last[t] = append(last[t][:0], r.Value...)
			}
			return nil
		})
		for t, value := range last {
			delete(sought, t.Name)
			var state CopyState
			if json.Unmarshal(value, &state) == nil && state.Own.TopicID == fmt.Sprintf("%x", t.ID) {
				found[t.Name] = &state
			}
		}
		ends[tp] = from
	}
	if errors.Is(err, client.ErrNotAuthorized) || errors.Is(err, client.ErrUnknownTopic) {
		return nil, nil
	}
	return found, err
}
