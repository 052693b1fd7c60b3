package ask

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/dbcopy"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/internal/pgcatalog"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// copyState is what a query needs of the state that a sink keeps for each table of a copied database.
type copyState struct {
	UID    string // "" once the source no longer has a table of this name
	Source dbcopy.Table
	Stale  bool
	Own    connector.TopicCopy
}

// declareCopy gives a topic that is the copy of a database's table the types of that table, which JSON does not show.
// It skips the records that a snapshot has replaced, since they can have other columns.
func (p *Plan) declareCopy(ctx context.Context) error {
	t := p.topic
	state, err := findCopy(ctx, t.client, t.name)
	if state == nil {
		return err
	}
	whole := state.Own.Old == nil
	for tp, end := range t.ends {
		whole = whole && end >= state.Own.To[tp.Partition]
	}
	gone := t.name + " no longer follows a table, since that was renamed, dropped or excluded"
	switch {
	case state.UID == "" && p.env.Session != nil: // drivers ignore notes
		return question.Errorf(NotFound, "%s; millrace query still reads its last rows", gone)
	case state.UID == "":
		p.notef("figures can be wrong: %s; see millrace topic list", gone)
	case state.Stale || !whole:
		p.notef(incomplete+"%s lacks changes of its table until a new snapshot has arrived; see millrace pipeline status", t.name)
	}
	if !whole {
		return nil
	}
	t.rewritten = state.Own.From
	for tp, start := range t.starts {
		t.starts[tp] = max(start, t.rewritten[tp.Partition])
	}
	t.numerics = state.numerics()
	var types []columnar.Column
	for _, c := range state.Source.Columns {
		chosen := slices.ContainsFunc(p.settings.Types, func(own columnar.Column) bool { return strings.HasPrefix(own.Name+".", c.Name+".") })
		if !chosen && !slices.Contains(t.numerics, c.Name) {
			c.Type.Narrow = c.Declared == "smallint" || c.Declared == "integer"
			types = append(types, columnar.Column{Name: c.Name, Type: c.Type})
		}
	}
	p.settings.Types = append(types, p.settings.Types...)
	return nil
}

// numerics returns the columns of numbers that are copied as text. Only their values tell whether a decimal holds them.
func (s *copyState) numerics() (names []string) {
	for _, c := range s.Source.Columns {
		if c.Numeric && c.Type.Kind == columnar.String {
			names = append(names, c.Name)
		}
	}
	return names
}

// schema returns the columns as the catalog lists them.
func (s *copyState) schema() *columnar.Schema {
	var columns []columnar.Column
	for _, c := range s.Source.Columns {
		columns = append(columns, columnar.Column{Name: c.Name, Type: c.Type})
	}
	schema, _ := columnar.NewSchema(columns...) // the sink has written rows with them
	return schema
}

// findCopy returns nil unless a topic is a copy whose state the user can read.
func findCopy(ctx context.Context, c *client.Client, name string) (*copyState, error) {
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
		if found, err := readCopies(ctx, c, states.Name, topics[self]); err != nil || found[name] != nil {
			return found[name], err
		}
	}
	return nil, nil
}

// readCopies returns the states of those topics that are copies. It searches from the end, since each delivery writes
// the states of its tables.
func readCopies(ctx context.Context, c *client.Client, states string, topics ...*client.Topic) (map[string]*copyState, error) {
	starts, ends, err := infer.Bounds(ctx, c, states)
	tp := client.TopicPartition{Topic: states}
	reader := logrange.Reader{Client: c, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: 5 * time.Millisecond}}
	sought, found := map[string]*client.Topic{}, map[string]*copyState{}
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
			var state copyState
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

// copiedTables returns the tables that a pipeline copies to readable topics. Each has its short name, unless that could
// mean something else.
func (p *Plan) copiedTables(ctx context.Context, all *outputs.Outputs, readable map[string]bool) (tables []pgcatalog.Table, _ error) {
	if len(all.Copies) == 0 || p.env.Readable != nil {
		return nil, nil
	}
	c := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger})
	topics, _ := c.ListTopics(ctx) // as in findCopy
	for _, of := range all.Copies {
		own := slices.DeleteFunc(slices.Clone(topics), func(t *client.Topic) bool { return !readable[t.Name] || !of.Topics.Has(t.Name) })
		states, err := readCopies(ctx, c, of.Topics.States(), own...)
		if err != nil {
			return nil, question.Errorf(Unavailable, "list the tables of %s:%s: %v", all.Pipeline, of.Name, err)
		}
		for topic, state := range states {
			if state.UID == "" {
				continue
			}
			name := of.Topics.Short(topic)
			if _, err := all.Sink(name); err == nil || strings.Contains(name, ".") || len(copiesNamed(all, name, topics)) > 1 {
				name = topic
			}
			tables = append(tables, pgcatalog.Table{Schema: all.Pipeline, Name: name, Columns: state.schema, Numerics: state.numerics()})
		}
	}
	return tables, nil
}

// copiesNamed returns those of some topics that are a pipeline's copies of tables with a short name.
func copiesNamed(all *outputs.Outputs, short string, topics []*client.Topic) (names []string) {
	for _, of := range all.Copies {
		name := of.Topics.Topic(short)
		if of.Topics.Has(name) && slices.ContainsFunc(topics, func(t *client.Topic) bool { return t.Name == name }) {
			names = append(names, name)
		}
	}
	return names
}

// findCopiedTable returns the topic of a table that a pipeline copies, or "".
func (p *Plan) findCopiedTable(ctx context.Context, all *outputs.Outputs, short string, quoted bool) (string, error) {
	if len(all.Copies) == 0 || p.env.Readable != nil {
		return "", nil
	}
	topics, _ := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger}).ListTopics(ctx)
	for _, name := range []string{short, foldUnless(quoted, short)} {
		switch found := copiesNamed(all, name, topics); {
		case len(found) == 1:
			return found[0], nil
		case len(found) > 1:
			return "", question.Errorf(BadQuery, "pipeline %s copies several tables %q; write %q or %q", all.Pipeline, name, found[0], found[1])
		}
	}
	return "", ctx.Err()
}

// findCopyByTopic returns the topic of a copied table that a source of a session names, or "". A schema may precede it.
func (p *Plan) findCopyByTopic(ctx context.Context, source *syntax.Source) (string, error) {
	c := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger})
	_, rest, _ := strings.Cut(source.Name, ".")
	for _, topic := range slices.Compact(append(spellingsOf(source), rest)) {
		if state, err := findCopy(ctx, c, topic); state != nil || err != nil {
			return topic, err
		}
	}
	return "", nil
}
