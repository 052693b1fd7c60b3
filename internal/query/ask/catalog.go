package ask

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/db/pgcatalog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
)

// newCatalog returns the catalog of a session's query, or nil for any other. It reads nothing until the statement needs it.
func (p *Plan) newCatalog(ctx context.Context) *pgcatalog.Catalog {
	s := p.env.Session
	if s == nil {
		return nil
	}
	return &pgcatalog.Catalog{
		User: s.User, Database: s.Database, ProcessID: s.ProcessID, SearchPath: s.SearchPath, Settings: s.Settings,
		List: func() ([]pgcatalog.Table, error) { return p.readableSinks(ctx) },
	}
}

// Sources returns the topics that a visitor can query, except internal ones, and then such sinks as PIPELINE:NAME.
func Sources(ctx context.Context, cluster client.Cluster) ([]string, error) {
	p, _ := newPlan(Query{}, Env{Cluster: cluster}) // it has no parameter that could be wrong
	pipelines, allowed, err := p.readableOutputs(ctx)
	names := []string{}
	for _, topic := range slices.Sorted(maps.Keys(allowed)) {
		if allowed[topic] && !topicname.IsBookkeeping(topic) {
			names = append(names, topic)
		}
	}
	for _, all := range pipelines {
		for _, table := range sinkTables(all, allowed) {
			names = append(names, table.Schema+":"+table.Name)
		}
	}
	return names, err
}

// readableSinks returns the sinks and the copied tables that the visitor can query now.
func (p *Plan) readableSinks(ctx context.Context) (tables []pgcatalog.Table, err error) {
	pipelines, allowed, err := p.readableOutputs(ctx)
	if err != nil {
		return nil, err
	}
	for _, all := range pipelines {
		copied, err := p.copiedTables(ctx, all, allowed)
		if err != nil {
			return nil, err
		}
		tables = slices.Concat(tables, sinkTables(all, allowed), copied)
	}
	return tables, nil
}

func sinkTables(all *outputs.Outputs, allowed map[string]bool) (tables []pgcatalog.Table) {
	for i := range all.Sinks {
		if sink := &all.Sinks[i]; sink.Unreadable == "" && (allowed[sink.Topic] || allowed[all.Pipeline+":"+sink.Name]) {
			tables = append(tables, pgcatalog.Table{Schema: all.Pipeline, Name: sink.Name, Columns: sink.Schema})
		}
	}
	return tables
}

// readableOutputs is findPipelines with the outputs of each.
func (p *Plan) readableOutputs(ctx context.Context) (found []*outputs.Outputs, allowed map[string]bool, err error) {
	pipelines, allowed, err := p.findPipelines(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, pipeline := range slices.Sorted(slices.Values(pipelines)) {
		all, err := p.outputsOf(ctx, pipeline)
		if fault, ok := errors.AsType[*Error](err); ok && fault.Kind != question.Unavailable {
			continue // it has no sinks that a query could read
		}
		if err != nil {
			return nil, nil, err
		}
		found = append(found, all)
	}
	return found, allowed, nil
}

// findPipelines returns those whose outputs the visitor can read. allowed has the readable topics, or else Env.Readable.
func (p *Plan) findPipelines(ctx context.Context) (pipelines []string, allowed map[string]bool, err error) {
	allowed = map[string]bool{}
	if p.env.Readable != nil {
		for _, sink := range p.env.Readable {
			pipeline, _, _ := strings.Cut(sink, ":")
			pipelines = append(pipelines, pipeline)
			allowed[sink] = true
		}
		slices.Sort(pipelines)
		return slices.Compact(pipelines), allowed, nil
	}
	rights, err := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger}).TopicRights(ctx)
	if err != nil {
		return nil, nil, question.Errorf(question.Unavailable, "list the pipelines: %v", err)
	}
	for topic, r := range rights {
		allowed[topic] = !r.Missing && r.Allowed&client.ReadOperation != 0
		if pipeline, ok := strings.CutSuffix(topic, topicname.StatusSuffix); ok && allowed[topic] {
			pipelines = append(pipelines, pipeline)
		}
	}
	return pipelines, allowed, nil
}

// openRelations finds the sources of the statement that are in the catalog, which may be nil.
func (p *Plan) openRelations(catalog *pgcatalog.Catalog) error {
	if catalog == nil {
		return nil
	}
	s := p.selection
	s.relations = map[string]*pgcatalog.Rows{}
	for _, source := range p.sql.Sources() {
		rows, err := catalog.Open(source)
		if err != nil {
			return p.sql.explain(err)
		}
		if rows != nil {
			name := strings.ReplaceAll(rows.Name, ".", "-") // no other input has a hyphen
			s.relations[name], s.reads[source] = rows, name
		}
	}
	return nil
}

// declareRelations returns an entry of sources for each relation. The topic in it only stands in until readRelations.
func (s *selection) declareRelations() (entries []string) {
	for _, name := range slices.Sorted(maps.Keys(s.relations)) {
		entries = append(entries, (&Plan{name: name}).entry(infer.Declared(name, "json", nil, s.relations[name].Schema)))
	}
	return entries
}

func (s *selection) readRelations(g *dsl.Graph) {
	for _, n := range g.Nodes {
		if rows := s.relations[n.Name]; rows != nil {
			n.Source = rows.Plan(n.Source.Schema)
		}
	}
}
