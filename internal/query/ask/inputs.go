package ask

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// Local is a source outside the log.
type Local struct {
	Path string // a file, a pattern or an S3 URL
	// Component, if set, names what to read of the pipeline file that holds Text. That must be the query's only source.
	Component string
	Text      []byte
}

// input is a source of a SELECT while it is being opened.
type input struct {
	*Plan
	local Local       // zero for the log
	at    syntax.Span // where the statement first names it
}

// openInputs gives the selection a plan for each distinct source.
func (p *Plan) openInputs(ctx context.Context, local map[string]Local) error {
	inputs, err := p.listInputs(ctx, local)
	if err != nil {
		return err
	}
	if err := cmp.Or(p.checkParameters(inputs), p.divideTypes(inputs)); err != nil {
		return err
	}
	if err := p.findTopics(ctx, inputs); err != nil {
		return err
	}
	shareCommits(p.inputs()...)
	for _, in := range inputs {
		if err := p.open(ctx, in); err != nil {
			return p.sql.errorAt(in.at, err)
		}
	}
	return nil
}

func (p *Plan) listInputs(ctx context.Context, local map[string]Local) (inputs []input, err error) {
	s := p.selection
	for _, source := range p.sql.Sources() {
		if s.relations[s.reads[source]] != nil {
			continue
		}
		in := input{Plan: &Plan{q: p.q, env: p.env, sql: p.sql}, at: source.Span}
		if source.Literal {
			in.local = local[source.Name]
		}
		in.q.Source = in.local.Path
		if in.local.Path == "" {
			if in.q.Source, err = p.resolve(ctx, source); err != nil {
				return nil, p.sql.errorAt(source.Span, err)
			}
		}
		i := slices.IndexFunc(inputs, func(other input) bool { return other.q.Source == in.q.Source && other.local.Path == in.local.Path })
		if i < 0 {
			i = len(inputs)
			in.name = cmp.Or(in.local.Component, p.freeName(stem(source)))
			inputs, s.inputs = append(inputs, in), append(s.inputs, in.Plan)
		}
		s.reads[source] = inputs[i].name
		p.keepQualifier(source)
	}
	for _, in := range inputs {
		in.several = len(inputs) > 1
	}
	return inputs, nil
}

// keepQualifier gives a source its stem as an alias, if its node cannot have that name. Of two files with one stem,
// the second goes by the name of its node.
func (p *Plan) keepQualifier(source *syntax.Source) {
	table, node := p.sql.bare[source], p.selection.reads[source]
	alias := stem(source)
	second := slices.ContainsFunc(p.inputs(), func(in *Plan) bool { return strings.EqualFold(in.name, alias) })
	if table != nil && node != alias && (!source.Literal || node == alias+"_2" && !second) {
		table.As = syntax.Ident{Span: source.Span, Name: alias}
	}
}

var notInNode = regexp.MustCompile(`[^A-Za-z0-9]+`)

// stem returns the name that qualifies the columns of a source without an alias: orders for shop.orders, 'shop:orders',
// 'in/orders.csv.gz' and 'orders/*.csv'.
func stem(source *syntax.Source) string {
	if !source.Literal {
		return source.Name[strings.LastIndexAny(source.Name, ".:")+1:]
	}
	for name := strings.NewReplacer(":", "/", `\`, "/").Replace(source.Name); name != path.Dir(name); name = path.Dir(name) {
		base, _, _ := strings.Cut(path.Base(name), ".")
		if base = strings.Trim(base, "*?-_"); base != "" {
			return base
		}
	}
	return "input"
}

// freeName returns a valid name for a node, which neither an input nor a CTE has.
func (p *Plan) freeName(like string) string {
	like = fmt.Sprintf("%.40s", notInNode.ReplaceAllString(like, "_"))
	if like == "" || like[0] <= '9' {
		like = "_" + like
	}
	taken := append([]string{p.name, dsl.ErrorsSink}, p.sql.ctes...)
	for _, in := range p.inputs() {
		taken = append(taken, in.name)
	}
	name := like
	for n := 2; slices.ContainsFunc(taken, func(other string) bool { return strings.EqualFold(other, name) }); n++ {
		name = fmt.Sprint(like, "_", n)
	}
	return name
}

// checkParameters refuses those that no input, or more than one, would take.
func (p *Plan) checkParameters(inputs []input) error {
	q := p.q
	for _, param := range [][2]string{{"from", q.From}, {"to", q.To}, {"time", q.Time}, {"skew", q.Skew}} {
		if param[1] != "" && len(inputs) != 1 {
			return question.Invalid(param[0], "it needs a single source, but the query has %d; compare the times in WHERE", len(inputs))
		}
	}
	if !slices.ContainsFunc(inputs, func(in input) bool { return in.local.Path == "" }) {
		return onlyForTopics(q)
	}
	return nil
}

// divideTypes gives each of several inputs those items of the parameter schema that begin with its name.
func (p *Plan) divideTypes(inputs []input) error {
	if len(inputs) == 1 || p.q.Schema == nil {
		return nil
	}
	if inputs == nil {
		return question.Invalid("schema", "the query has no source")
	}
	var names []string
	for _, in := range inputs {
		in.q.Schema = nil
		names = append(names, in.name)
	}
	for _, c := range p.settings.Types {
		name, column, qualified := strings.Cut(c.Name, ".")
		i := slices.Index(names, name)
		if i < 0 || !qualified {
			return question.Invalid("schema", "it needs a single source, or the source's name before each column, as in %s.%s; the sources are %s",
				names[0], c.Name, strings.Join(names, ", "))
		}
		inputs[i].q.Schema = append(inputs[i].q.Schema, `"`+column+`": `+c.Type.Declaration())
	}
	return nil
}

// findTopics finds the inputs that are in the log. Unless the query has a zone, it gets that of the first sink.
func (p *Plan) findTopics(ctx context.Context, inputs []input) error {
	readers := map[string]string{}
	for _, in := range inputs {
		if in.local.Path != "" {
			continue
		}
		if err := in.findTopic(ctx); err != nil {
			return p.sql.errorAt(in.at, err)
		}
		if first, twice := readers[in.topic.name]; twice {
			return p.sql.errorAt(in.at, question.Errorf(question.BadQuery, "%s and %s are both in the topic %s; write the same source in both places", first, in.q.Source, in.topic.name))
		}
		readers[in.topic.name] = in.q.Source
		if in.sink() == nil {
			continue
		}
		if p.q.Zone = cmp.Or(p.q.Zone, in.Zone()); p.q.Zone != in.Zone() {
			p.notef("the query's zone is %s, but that of %s is %s; choose one with %s", p.q.Zone, in.q.Source, in.Zone(), p.spell("zone", "ZONE"))
		}
	}
	return p.setZone(p.q.Zone)
}

func (p *Plan) open(ctx context.Context, in input) error {
	switch err := in.setZone(p.q.Zone); {
	case err != nil:
		return err
	case in.topic != nil:
		return in.openWatched(ctx)
	case in.local.Component == "":
		in.q.Records = false
		return in.openFiles(ctx)
	}
	if err := in.openComponent(in.local.Text, in.local.Component); err != nil {
		return err
	}
	if zone := in.graph.Zone.String(); zone != in.Zone() {
		return question.Invalid("zone", "SQL runs in the zone of %s, which is %s; change it there, or use AT TIME ZONE", in.q.Source, zone)
	}
	for strings.Contains(string(in.file), p.name+":") { // it may be a component's name
		p.name += "1"
	}
	return p.setZone(in.q.Zone)
}
