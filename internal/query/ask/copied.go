package ask

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/db/pgcatalog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// declareCopy gives a topic that is the copy of a database's table the types of that table, which JSON does not show.
// It skips the records that a snapshot has replaced, since they can have other columns.
func (p *Plan) declareCopy(ctx context.Context) error {
	t := p.topic
	state, err := outputs.FindCopy(ctx, t.client, t.name)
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
		return question.Errorf(question.NotFound, "%s; millrace query still reads its last rows", gone)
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
	t.numerics = state.Numerics()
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

// copiedTables returns the tables that a pipeline copies to readable topics. Each has its short name, unless that could
// mean something else.
func (p *Plan) copiedTables(ctx context.Context, all *outputs.Outputs, readable map[string]bool) (tables []pgcatalog.Table, _ error) {
	if len(all.Copies) == 0 || p.env.Readable != nil {
		return nil, nil
	}
	c := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger})
	topics, _ := c.ListTopics(ctx) // as in outputs.FindCopy
	for _, of := range all.Copies {
		own := slices.DeleteFunc(slices.Clone(topics), func(t *client.Topic) bool { return !readable[t.Name] || !of.Topics.Has(t.Name) })
		states, err := outputs.ReadCopies(ctx, c, of.Topics.States(), own...)
		if err != nil {
			return nil, question.Errorf(question.Unavailable, "list the tables of %s:%s: %v", all.Pipeline, of.Name, err)
		}
		for topic, state := range states {
			if state.UID == "" {
				continue
			}
			name := of.Topics.Short(topic)
			if _, err := all.Sink(name); err == nil || strings.Contains(name, ".") || len(copiesNamed(all, name, topics)) > 1 {
				name = topic
			}
			tables = append(tables, pgcatalog.Table{Schema: all.Pipeline, Name: name, Columns: state.Schema, Numerics: state.Numerics()})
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
			return "", question.Errorf(question.BadQuery, "pipeline %s copies several tables %q; write %q or %q", all.Pipeline, name, found[0], found[1])
		}
	}
	return "", ctx.Err()
}

// findCopyByTopic returns the topic of a copied table that a source of a session names, or "". A schema may precede it.
func (p *Plan) findCopyByTopic(ctx context.Context, source *syntax.Source) (string, error) {
	c := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger})
	_, rest, _ := strings.Cut(source.Name, ".")
	for _, topic := range slices.Compact(append(spellingsOf(source), rest)) {
		if state, err := outputs.FindCopy(ctx, c, topic); state != nil || err != nil {
			return topic, err
		}
	}
	return "", nil
}
