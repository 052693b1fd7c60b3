package protobuf

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/connectors/codec/internal/spelling"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
)

// read appends the content of a slot to one column, or to each column of an object.
type read func(slot []value) error

func fail(err error) read { return func([]value) error { return err } }

// step fills one member of an object.
type step struct {
	name  string
	field *field           // nil if the writer has none
	col   *columnar.Buffer // nil for an object
	set   read             // for a slot with values
	unset read
}

// planner chooses the reads of one writer's message. A column that the message cannot give gets a read
// that fails, and an entry in faults.
//
// Its methods take the path of a column, the writer's message or field, and the same in the pinned
// version, which may be nil.
type planner struct {
	*reader
	schema  *codec.Schema // the writer's
	faults  map[string]string
	lacking []string // the wanted columns that have neither a field nor a default
}

// object plans a message whose fields are columns. Those that are nil in cols are not wanted.
func (p *planner) object(path string, m, pinned *message, entries []columnar.Entry, cols []*columnar.Buffer) read {
	return p.run(p.steps(path, m, pinned, entries, cols))
}

func (p *planner) steps(path string, m, pinned *message, entries []columnar.Entry, cols []*columnar.Buffer) (*table, []step) {
	var steps []step
	var fields []*field
	for _, e := range entries {
		if !wanted(e, cols) {
			continue
		}
		f, pin := match(e.Name, m, pinned)
		if f == nil && pin == nil {
			f = p.subject.renamed(e.Name, m, p.schema)
			if f != nil && slices.ContainsFunc(entries, func(other columnar.Entry) bool { return m.byName(other.Name) == f }) {
				f = nil // the source declares both names, and tells them apart
			}
		}
		if f == nil && e.Name == codec.TypeColumn && e.Column >= 0 && cols[e.Column].Type.Kind == columnar.String {
			steps = append(steps, step{name: e.Name, unset: constant(cols[e.Column], string(m.FullName()))})
			continue
		}
		if other := m.respelled(e.Name, f, entries); other != "" {
			why := fmt.Sprintf("is not in the writer's schema, which has %s; %s", other, spelling.Advice)
			p.blame(join(path, e.Name), e, why)
			steps = append(steps, step{name: e.Name, unset: fail(errors.New("it " + why))})
			continue
		}
		if f == nil {
			p.blame(join(path, e.Name), e, registered.NoField)
			steps = append(steps, step{name: e.Name, unset: p.missing(join(path, e.Name), pin, e, cols)})
			continue
		}
		set := p.member(join(path, e.Name), f, pin, e, cols)
		st := step{name: e.Name, field: f, set: set, unset: p.unset(f, set, e, cols)}
		if e.Column >= 0 {
			st.col = cols[e.Column]
		}
		steps, fields = append(steps, st), append(fields, f)
	}
	return newTable(fields), steps
}

// respelled returns the field that has a column's name in another spelling, unless the column has found its own field.
func (m *message) respelled(name string, found *field, declared []columnar.Entry) string {
	if found != nil {
		return ""
	}
	var names []string
	for _, f := range m.fields {
		if !slices.ContainsFunc(declared, func(e columnar.Entry) bool { return e.Name == f.JSONName() }) {
			names = append(names, string(f.Name()))
		}
	}
	return spelling.Other(name, slices.Values(names), declared)
}

func (s *scanner) run(t *table, steps []step) read {
	return func(parts []value) error {
		slots, err := s.enter(t, parts)
		if err != nil {
			return err
		}
		for i := range steps {
			if st := &steps[i]; st.field != nil && len(slots[st.field.index]) > 0 {
				err = st.set(slots[st.field.index])
			} else {
				err = st.unset(nil)
			}
			if err != nil {
				return within(steps[i].name, err)
			}
		}
		s.leave()
		return nil
	}
}

func constant(col *columnar.Buffer, text string) read {
	return func([]value) error { col.AppendString(text); return nil }
}

func wanted(e columnar.Entry, cols []*columnar.Buffer) bool {
	return slices.ContainsFunc(rows.ColumnsIn(e), func(i int) bool { return cols[i] != nil })
}

// match returns the fields of a column. If the writer lacks the name that the pinned version has, the
// field of the same number was renamed, unless the pinned version knows that field too.
func match(name string, m, pinned *message) (f, pin *field) {
	f = m.byName(name)
	if pinned != nil {
		pin = pinned.byName(name)
	}
	if f == nil && pin != nil {
		if renamed := m.whole.find(uint64(pin.number)); renamed != nil && pinned.byName(renamed.name) == nil {
			f = renamed
		}
	}
	return f, pin
}

// blame records a fault of every column in e.
func (p *planner) blame(path string, e columnar.Entry, why string) {
	if e.Column >= 0 {
		p.faults[path] = why
	}
	for _, member := range e.Entries {
		p.blame(join(path, member.Name), member, why)
	}
}

func (p *planner) mismatch(path string, e columnar.Entry, has, wants string) read {
	why := fmt.Sprintf("is %s, which cannot be read as %s", has, wants)
	p.blame(path, e, why)
	return fail(errors.New("the writer's field " + why))
}

// member plans a whole field.
func (p *planner) member(path string, f, pin *field, e columnar.Entry, cols []*columnar.Buffer) read {
	if !f.repeated {
		return p.one(path, f, pin, e, cols)
	}
	if e.Column < 0 {
		return p.mismatch(path, e, f.declaredType(), "an object")
	}
	switch col := cols[e.Column]; {
	case col.Type.Kind == columnar.JSON:
		return p.json(col, f, p.appendField)
	case col.Type.Kind == columnar.List && (!f.isMap || col.Type.Map != nil): // on the wire, too, a map is a list of entries
		return p.list(path, f, pin, col)
	default:
		return p.mismatch(path, e, f.declaredType(), col.Type.Values())
	}
}

func (p *planner) list(path string, f, pin *field, col *columnar.Buffer) read {
	e := rows.Element(col.Type.Elem)
	element := p.one(path, f, pin, e, col.Elems)
	return func(slot []value) error {
		before := col.Elems[0].Len()
		for i := range slot {
			if err := element(slot[i : i+1]); err != nil {
				for _, elems := range col.Elems { // a rollback only sees finished lists
					elems.Truncate(before)
				}
				return withinElement(i, err)
			}
		}
		col.AppendList()
		return nil
	}
}

// one plans a singular field, or an element of a repeated one.
func (p *planner) one(path string, f, pin *field, e columnar.Entry, cols []*columnar.Buffer) read {
	if e.Column < 0 {
		if f.message == nil {
			return p.mismatch(path, e, f.typeName(), "an object")
		}
		var pinned *message
		if pin != nil {
			pinned = pin.message
		}
		return p.object(path, f.message, pinned, e.Entries, cols)
	}
	col := cols[e.Column]
	if col.Type.Kind == columnar.JSON && !f.isText() {
		return p.json(col, f, p.appendOne)
	}
	if inner := f.wrapped(col.Type.Kind == columnar.List); inner != nil {
		set := p.member(path, inner, nil, e, cols)
		return p.run(f.message.whole, []step{{field: inner, set: set, unset: p.unset(inner, set, e, cols)}})
	}
	if r := p.scalar(f, col); r != nil {
		return r
	}
	return p.mismatch(path, e, f.typeName(), col.Type.Values())
}

func (r *reader) json(col *columnar.Buffer, f *field, render func([]byte, *field, []value) ([]byte, error)) read {
	return func(slot []value) (err error) {
		if r.text, err = render(r.text[:0], f, slot); err == nil {
			col.AppendBytes(r.text)
		}
		return err
	}
}

// unset plans a field that a record leaves out. set is the plan for its values.
func (p *planner) unset(f *field, set read, e columnar.Entry, cols []*columnar.Buffer) read {
	switch {
	case f.repeated:
		return set
	case !f.presence, f.ContainingMessage().IsMapEntry() && !allowsNull(e, cols): // an entry can leave out its zeros
		return func([]value) error { return set(zero) }
	case f.HasDefault() && e.Column >= 0 && !cols[e.Column].Type.Nullable:
		data, slot := f.defaultValue()
		return func([]value) error {
			payload := p.data
			p.data = data
			err := set(slot)
			p.data = payload
			return err
		}
	}
	return nulls(e, cols, "not set")
}

func allowsNull(e columnar.Entry, cols []*columnar.Buffer) bool {
	return !slices.ContainsFunc(rows.ColumnsIn(e), func(i int) bool { return cols[i] != nil && !cols[i].Type.Nullable })
}

// missing plans a column that the writer's message lacks: it is what a reader of the pinned version sees.
func (p *planner) missing(path string, pin *field, e columnar.Entry, cols []*columnar.Buffer) read {
	if pin == nil || pin.presence && !pin.HasDefault() {
		p.lacking = appendPaths(p.lacking, path, e, cols)
	}
	if pin == nil {
		return nulls(e, cols, "not in the writer's schema")
	}
	return p.unset(pin, p.member(path, pin, nil, e, cols), e, cols)
}

// appendPaths appends the paths of the wanted columns in e.
func appendPaths(paths []string, path string, e columnar.Entry, cols []*columnar.Buffer) []string {
	if e.Column >= 0 && cols[e.Column] != nil {
		return append(paths, path)
	}
	for _, member := range e.Entries {
		paths = appendPaths(paths, join(path, member.Name), member, cols)
	}
	return paths
}

// nulls returns the read that appends null to the columns of e.
func nulls(e columnar.Entry, cols []*columnar.Buffer, why string) read {
	if e.Column >= 0 {
		col := cols[e.Column]
		if !col.Type.Nullable {
			return fail(diagnosis.NotNullable(errors.New(why), col.Type))
		}
		return func([]value) error { col.AppendNull(); return nil }
	}
	var steps []step
	for _, member := range e.Entries {
		if wanted(member, cols) {
			steps = append(steps, step{name: member.Name, unset: nulls(member, cols, why)})
		}
	}
	return func([]value) error {
		for _, st := range steps {
			if err := st.unset(nil); err != nil {
				return within(st.name, err)
			}
		}
		return nil
	}
}

// defaultValue returns the default of a scalar as a payload and a slot.
func (f *field) defaultValue() ([]byte, []value) {
	var data []byte
	var v value
	switch d := f.Default().Interface().(type) {
	case string:
		data, v = []byte(d), span(0, len(d))
	case []byte:
		data, v = d, span(0, len(d))
	case bool:
		v = protowire.EncodeBool(d)
	case float32:
		v = value(math.Float32bits(d))
	case float64:
		v = math.Float64bits(d)
	case protoreflect.EnumNumber:
		v = value(d)
	case int32, int64:
		v = f.bits(f.Default().Int())
	default:
		v = f.Default().Uint()
	}
	return data, []value{v}
}
