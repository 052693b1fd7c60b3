package avro

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/connectors/codec/internal/spelling"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/operators/columnar"
)

// maxSteps bounds a program. Unions of records multiply the steps for each level of objects.
const maxSteps = 1 << 18

// step reads one value of the writer's schema, or fills columns that the schema lacks.
type step struct {
	op   op
	typ  *avroschema.Type
	col  *columnar.Buffer
	name string // of the field, for messages

	steps  []step           // of opGroup, opPeek and opDefault; the branches of opUnion; an element of opList
	union  *avroschema.Type // of opJSON: the type that typ is a branch of
	factor int64            // of opTime: microseconds per unit
	data   []byte           // of opDefault
	err    error            // of opFail
}

type op uint8

const (
	// The usual values, which are skipped or appended as they are. Those up to opSkipSized begin with a long.
	opLong op = iota
	opTime
	opString
	opSkipLong
	opSkipSized
	opDouble
	opBoolean

	opSkip
	opConvert // any other value for a scalar column
	opJSON
	opList
	opNull
	opUnion
	opGroup   // a record, or the nulls of an object
	opPeek    // a value that the next step reads again, for another column
	opDefault // reads data instead of the input
	opFail
)

// target is the columns of a row, or of a list's elements.
type target struct {
	schema *columnar.Schema
	cols   []*columnar.Buffer // nil where unwanted
	list   string             // the name of the list; "" for the row
}

// name returns the full name of a column.
func (to target) name(column int) string { return join(to.list, to.schema.Columns[column].Name) }

// elements returns the columns of a list's elements, or of a map's values.
func (to target) elements(column int) target {
	_, schema := collection(to.schema.Columns[column].Type)
	cols := to.cols[column].Elems
	return target{schema: schema, cols: cols[len(cols)-len(schema.Columns):], list: to.name(column)}
}

// wanted returns the wanted columns of an entry.
func (to target) wanted(e columnar.Entry) []int {
	return slices.DeleteFunc(rows.ColumnsIn(e), func(i int) bool { return to.cols[i] == nil })
}

// leaves returns the full names of an entry's wanted columns, with lists replaced by their elements'.
func (to target) leaves(e columnar.Entry) (names []string) {
	for _, i := range to.wanted(e) {
		if to.schema.Columns[i].Type.Kind == columnar.List {
			inner := to.elements(i)
			names = append(names, inner.leaves(rows.Element(inner.schema))...)
		} else {
			names = append(names, to.name(i))
		}
	}
	return names
}

func join(outer, inner string) string {
	if outer == "" || inner == "" {
		return outer + inner
	}
	return outer + "." + inner
}

// compiler matches a writer's schema with columns. A value that does not suit its column compiles to a
// step that fails, since it may be a branch of a union that never occurs.
type compiler struct {
	faults map[string]string // of the leaves that no value has suited so far
	count  int
}

// compile returns the steps that read a value of the schema writer as a row, and the faults as in
// registered.Reader.
func compile(to target, writer *avroschema.Type, others versions) ([]step, map[string]string, error) {
	c, row := &compiler{faults: map[string]string{}}, top(to.schema, writer)
	for _, name := range to.leaves(row) {
		c.faults[name] = registered.NoField
	}
	steps := appendStep(nil, c.part(to, row, row.Name, writer, others))
	if c.count > maxSteps {
		return nil, nil, fmt.Errorf("the schema has more than %d ways to reach the columns", maxSteps)
	}
	return steps, c.faults, nil
}

// appendStep adds a step to a sequence. A group dissolves in it.
func appendStep(steps []step, s step) []step {
	if s.op == opGroup {
		return append(steps, s.steps...)
	}
	return append(steps, s)
}

// part compiles the reading of a value of t into an entry. others are the entry's types in other schemas.
func (c *compiler) part(to target, e columnar.Entry, name string, t *avroschema.Type, others versions) step {
	wanted := to.wanted(e)
	if len(wanted) == 0 || c.count > maxSteps {
		return skip(t, name)
	}
	var branches []step
	for _, b := range t.Choices() {
		c.count++
		s := step{op: opFail, typ: b, name: name}
		switch {
		case b.Kind == avroschema.Null:
			s = nulls(to, wanted)
		case e.Column < 0 && b.Kind == avroschema.Record:
			s = c.record(to, e, name, b, others.like(b))
		case e.Column >= 0:
			s.col = to.cols[e.Column]
			c.column(&s, to, e.Column, t, others)
		}
		if s.op == opFail {
			s.err = c.mismatch(to, e, b)
		}
		branches = append(branches, s)
	}
	if t.Kind == avroschema.Null {
		for _, leaf := range to.leaves(e) {
			delete(c.faults, leaf)
		}
	}
	if t.Kind != avroschema.Union {
		return branches[0]
	}
	return step{op: opUnion, name: name, steps: branches}
}

func skip(t *avroschema.Type, name string) step {
	s := step{op: opSkip, typ: t, name: name}
	switch t.Kind {
	case avroschema.Int, avroschema.Long, avroschema.Enum:
		s.op = opSkipLong
	case avroschema.String, avroschema.Bytes:
		s.op = opSkipSized
	}
	return s
}

func nulls(to target, columns []int) step {
	group := step{op: opGroup}
	for _, i := range columns {
		group.steps = append(group.steps, step{op: opNull, col: to.cols[i], name: to.schema.Columns[i].Name})
	}
	if len(columns) == 1 {
		return group.steps[0]
	}
	return group
}

func (c *compiler) mismatch(to target, e columnar.Entry, t *avroschema.Type) error {
	declared := "an object"
	if e.Column >= 0 {
		declared = strings.TrimSuffix(to.schema.Columns[e.Column].Type.String(), "|null")
	}
	reason := fmt.Sprintf("has the Avro type %s, which cannot be read as %s", t, declared)
	for _, leaf := range to.leaves(e) {
		if c.faults[leaf] != "" {
			c.faults[leaf] = reason
		}
	}
	return fmt.Errorf("it %s", reason)
}

var plainString = &avroschema.Type{Kind: avroschema.String}

// column sets the op of a step that reads a branch of the type whole, if that suits the column.
func (c *compiler) column(s *step, to target, column int, whole *avroschema.Type, others versions) {
	declared := s.col.Type
	switch kind, elem := collection(declared); {
	case declared.Kind == columnar.List && s.typ.Kind == kind:
		if kind == avroschema.Map {
			s.steps = []step{{op: opString, typ: plainString, col: s.col.Elems[0]}}
		}
		s.op, s.steps = opList, appendStep(s.steps, c.part(to.elements(column), rows.Element(elem), "", s.typ.Elem, others.elements(kind)))
		return
	case declared.Kind == columnar.JSON && s.typ.Kind == avroschema.String && others.embedJSON(whole):
		s.op = opConvert
	case declared.Kind == columnar.JSON:
		s.op, s.union = opJSON, others.unionAround(s.typ, whole)
	case suits(s.typ, declared.Kind):
		s.op, s.factor = scalarOp(s.typ, declared)
	default:
		return
	}
	delete(c.faults, to.name(column))
}

// suits reports whether some values of t can be in a scalar column.
func suits(t *avroschema.Type, k columnar.Kind) bool {
	isNumber := k == columnar.Int64 || k == columnar.Float64 || k == columnar.Decimal
	switch t.Kind {
	case avroschema.Boolean:
		return k == columnar.Bool
	case avroschema.Int, avroschema.Long:
		return isNumber || k == columnar.Timestamp || k == columnar.Date && (t.Logical == avroschema.Date || !isTime(t) && !isTimeOfDay(t))
	case avroschema.Float, avroschema.Double:
		return isNumber
	case avroschema.String:
		return k == columnar.String || k == columnar.Bytes || k == columnar.Timestamp || k == columnar.Date
	case avroschema.Bytes, avroschema.Fixed:
		return k == columnar.String || k == columnar.Bytes || isNumber && isDecimal(t)
	case avroschema.Enum:
		return k == columnar.String
	}
	return false
}

func scalarOp(t *avroschema.Type, declared columnar.Type) (_ op, factor int64) {
	switch k := declared.Kind; {
	case k == columnar.Bool:
		return opBoolean, 0
	case k == columnar.Int64 && (t.Kind == avroschema.Int || t.Kind == avroschema.Long):
		return opLong, 0
	case k == columnar.Float64 && t.Kind == avroschema.Double:
		return opDouble, 0
	case k == columnar.String && t.Kind == avroschema.String:
		return opString, 0
	case k == columnar.Timestamp && (t.Logical == avroschema.TimestampMillis || t.Logical == avroschema.TimestampMicros):
		unit, _, _ := timeUnit(t)
		factor, _ = fit.Micros(1, unit)
		return opTime, factor
	}
	return opConvert, 0
}

// record compiles the fields of t in their order, and then the members of the object that t lacks.
func (c *compiler) record(to target, object columnar.Entry, name string, t *avroschema.Type, others versions) step {
	read := map[*avroschema.Field][]step{}
	var absent []step
	for _, member := range object.Entries {
		if len(to.wanted(member)) == 0 {
			continue
		}
		path := join(name, member.Name)
		constant := func(data []byte, t *avroschema.Type) step {
			return step{op: opDefault, name: path, data: data, steps: appendStep(nil, c.part(to, member, path, t, others.field(member.Name, member.Name)))}
		}
		f, pin := match(member.Name, t, others.pinned)
		if f != nil {
			read[f] = append(read[f], c.part(to, member, path, f.Type, others.field(member.Name, f.Name)))
			continue
		}
		switch other := spelling.Other(member.Name, fieldNames(t), object.Entries); {
		case other != "":
			absent = append(absent, step{op: opFail, name: path, err: &diagnosis.Advised{Cause: fmt.Errorf("the record's schema lacks it, but has %s", other), Advice: spelling.Advice}})
		case pin.Default != nil:
			absent = append(absent, constant(pin.Default, pin.Type))
		case member.Name == codec.TypeColumn:
			absent = append(absent, constant(appendSized(nil, []byte(t.Name)), plainString))
		default:
			absent = append(absent, missing(to, member)...)
		}
	}
	var steps []step
	for _, f := range t.Fields {
		readers := read[f]
		if readers == nil {
			readers = []step{skip(f.Type, join(name, f.Name))}
		}
		for _, s := range readers[1:] {
			steps = append(steps, step{op: opPeek, steps: appendStep(nil, s)})
		}
		steps = appendStep(steps, readers[0])
	}
	c.count += len(t.Fields)
	return step{op: opGroup, steps: append(steps, absent...)}
}

func fieldNames(t *avroschema.Type) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, f := range t.Fields {
			if !yield(f.Name) {
				return
			}
		}
	}
}

// match returns the field of the writer's record that a name refers to, or nil, and that of the pinned
// record, or an empty one.
func match(name string, writer, pinned *avroschema.Type) (f, pin *avroschema.Field) {
	f = writer.Field(name)
	if pinned == nil || pinned.Field(name) == nil {
		return f, &avroschema.Field{}
	}
	pin = pinned.Field(name)
	for _, other := range append([]string{pin.Name}, pin.Aliases...) {
		f = cmp.Or(f, writer.Field(other))
	}
	return f, pin
}

// missing returns the steps for an entry that has neither a field nor a default.
func missing(to target, e columnar.Entry) (steps []step) {
	for _, i := range to.wanted(e) {
		column := to.schema.Columns[i]
		s := step{op: opNull, col: to.cols[i], name: column.Name}
		if !column.Type.Nullable {
			advice := fmt.Sprintf("declare it %s|null, or set the format's version to one that has a default", column.Type)
			s.op, s.err = opFail, &diagnosis.Advised{Cause: errors.New("the record's schema lacks it"), Advice: advice}
		}
		steps = append(steps, s)
	}
	return steps
}
