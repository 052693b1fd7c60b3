package protobuf

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/schemas/protoschema"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// reader decodes the records of any number of writers' schemas into one set of columns.
type reader struct {
	*rows.Columns
	options
	renderer
	subject *subject
	absent  registered.Absent
	text    []byte // scratch: the value of a json column
}

func newReader(schema *columnar.Schema, want []string, cfg spec.Config) (registered.Reader, error) {
	r := &reader{Columns: rows.New(schema, want), options: optionsOf(cfg), subject: &subject{}}
	r.fit = fit.For(cfg)
	return r, nil
}

// Plan implements registered.Reader.
func (r *reader) Plan(writer, pinned *codec.Schema) (registered.Decode, error) {
	p := &schemaPlan{reader: r, schema: writer, plans: map[*message]*rowPlan{}}
	var err error
	if p.writer, err = parse(writer); err != nil {
		return nil, err
	}
	if r.bare {
		m, err := p.writer.find(r.options.message)
		if err != nil {
			return nil, err
		}
		row := p.plan(m)
		return func(_, payload []byte) error { return r.decode(row, payload) }, nil
	}
	if pinned != nil {
		if p.pinned, err = parse(pinned); err != nil {
			return nil, err
		}
	}
	return p.decode, nil
}

// Warning implements codec.Warner.
func (r *reader) Warning() string { return cmp.Or(r.absent.Warning(), r.fit.Epochs.Warning) }

// Follow implements registered.Follower.
func (r *reader) Follow(versions []*codec.Schema) { r.subject = &subject{versions: versions} }

// rowPlan reads the records of one message.
type rowPlan struct {
	general  read
	shortcut *inOrder // may be nil
}

func (r *reader) decode(row *rowPlan, payload []byte) error {
	root, err := r.begin(payload)
	if err != nil {
		return err
	}
	r.Begin()
	if row.shortcut != nil {
		r.depth = 1
		if row.shortcut.read() {
			return r.End(nil)
		}
		r.Rollback()
		r.depth = 0
	}
	return r.End(row.general(root))
}

// Faults implements registered.Reader. Records can name any message of a file, so unless the options
// name one it judges the message that suits the columns best.
func (r *reader) Faults(s *codec.Schema) (map[string]string, error) {
	f, err := parse(s)
	if err != nil {
		return nil, err
	}
	m, err := f.find(r.options.message)
	if err != nil {
		return nil, err
	}
	best := r.faults(s, m)
	if r.options.message == "" && !r.bare {
		for _, m := range f.all() {
			if faults := r.faults(s, m); len(faults) < len(best) {
				best = faults
			}
		}
	}
	return best, nil
}

func (r *reader) faults(s *codec.Schema, m *message) map[string]string {
	p := planner{reader: r, schema: s, faults: map[string]string{}}
	p.object("", m, nil, r.Schema.Entries(), rows.New(r.Schema, nil).Cols)
	return p.faults
}

// schemaPlan decodes the records of one writer's schema.
type schemaPlan struct {
	*reader
	schema         *codec.Schema
	writer, pinned *file // pinned may be nil
	plans          map[*message]*rowPlan

	current *message // of the last record
	row     *rowPlan
}

func (p *schemaPlan) decode(tail, payload []byte) (err error) {
	var m *message
	switch {
	case tail == nil:
		m, payload, err = p.writer.open(payload, p.options.message)
	case len(tail) == 0: // a header without indexes
		m, _, err = p.writer.named(zeroByte)
	default:
		m, _, err = p.writer.named(tail)
	}
	if err != nil {
		return err
	}
	if m != p.current {
		if p.plans[m] == nil {
			p.plans[m] = p.plan(m)
		}
		p.current, p.row = m, p.plans[m]
	}
	return p.reader.decode(p.row, payload)
}

func (p *schemaPlan) plan(m *message) *rowPlan {
	if !m.is(p.options.message) {
		return &rowPlan{general: fail(fmt.Errorf("the record is a %s, not a %s", m.FullName(), p.options.message))}
	}
	var pinned *message
	if p.pinned != nil {
		pinned, _ = p.pinned.find(protoschema.LocalName(m)) // without it there are no defaults
	}
	row := &planner{reader: p.reader, schema: p.schema, faults: map[string]string{}}
	t, steps := row.steps("", m, pinned, p.Schema.Entries(), p.Cols)
	p.absent.Note(p.schema, "("+string(m.FullName())+")", p.unexpected(m, row.lacking))
	return &rowPlan{general: p.run(t, steps), shortcut: newInOrder(&p.scanner, t, steps)}
}

// unexpected narrows the columns that m lacks. A source that asks for the type of its rows expects each type to lack
// the columns of the others, so then only those count that m has in another version.
func (p *schemaPlan) unexpected(m *message, lacking []string) []string {
	if p.Schema.Index(codec.TypeColumn) < 0 || lacking == nil {
		return lacking
	}
	var had []string
	for i, other := range p.subject.versionsOf(m) {
		if other != nil {
			faults := p.faults(p.subject.versions[i], other)
			had = append(had, slices.DeleteFunc(slices.Clone(lacking), func(column string) bool { return faults[column] != "" })...)
		}
	}
	return slices.DeleteFunc(lacking, func(column string) bool { return !slices.Contains(had, column) })
}
