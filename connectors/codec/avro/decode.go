package avro

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// decoder runs steps, which append to its columns.
type decoder struct {
	*rows.Columns
	in      cursor
	fitter  *fit.Fitter
	printer printer
	absent  registered.Absent
	subject func() []*avroschema.Type // its valid versions, which are parsed on demand
	framed  bool                      // payloads are those of a registry
	text    []byte                    // scratch, for one value
	payload []byte                    // scratch
}

func newDecoder(schema *columnar.Schema, want []string, cfg spec.Config) *decoder {
	d := &decoder{Columns: rows.New(schema, want), fitter: fit.For(cfg), framed: !cfg.Values["file"].Set}
	d.Follow(nil)
	return d
}

func newReader(schema *columnar.Schema, want []string, cfg spec.Config) (registered.Reader, error) {
	return newDecoder(schema, want, cfg), refuseCompression(cfg)
}

// Follow implements registered.Follower.
func (d *decoder) Follow(versions []*codec.Schema) {
	d.subject = sync.OnceValue(func() (roots []*avroschema.Type) {
		for _, s := range versions {
			if t, err := parse(s); err == nil {
				roots = append(roots, t)
			}
		}
		return roots
	})
}

// Plan implements registered.Reader.
func (d *decoder) Plan(writer, pinned *codec.Schema) (registered.Decode, error) {
	t, err := parse(writer)
	var others versions
	if err == nil && pinned != nil {
		others.pinned, err = parse(pinned)
	}
	if err != nil {
		return nil, err
	}
	if hasJSON(d.Schema) {
		others.all = d.subject()
	}
	steps, faults, err := compile(target{schema: d.Schema, cols: d.Cols}, t, others)
	d.absent.Note(writer, "", d.unexpected(t, registered.Missing(faults)))
	bare := d.framed && t.Kind == avroschema.Bytes
	return func(_, payload []byte) error {
		if bare {
			d.payload = withLength(d.payload, payload)
			payload = d.payload
		}
		d.Begin()
		d.in = cursor{buf: payload}
		err := d.run(steps)
		if err == nil {
			err = d.in.end()
		}
		return d.End(err)
	}, err
}

func hasJSON(s *columnar.Schema) bool {
	return slices.ContainsFunc(s.Columns, func(c columnar.Column) bool {
		return c.Type.Kind == columnar.JSON || c.Type.Kind == columnar.List && hasJSON(c.Type.Elem)
	})
}

// unexpected narrows the columns that t lacks. A source that asks for the type of its rows expects each type to lack
// the columns of the others, so then only those count that t has in another version.
func (d *decoder) unexpected(t *avroschema.Type, lacking []string) []string {
	if d.Schema.Index(codec.TypeColumn) < 0 || len(lacking) == 0 {
		return lacking
	}
	had := map[string]bool{}
	for _, other := range d.subject() {
		if other.Name == t.Name {
			faults, _ := d.faults(other)
			for _, column := range lacking {
				had[column] = had[column] || faults[column] == ""
			}
		}
	}
	return slices.DeleteFunc(lacking, func(column string) bool { return !had[column] })
}

// Faults implements registered.Reader.
func (d *decoder) Faults(s *codec.Schema) (map[string]string, error) {
	t, err := parse(s)
	if err != nil {
		return nil, err
	}
	return d.faults(t)
}

func (d *decoder) faults(t *avroschema.Type) (map[string]string, error) {
	_, faults, err := compile(target{schema: d.Schema, cols: rows.New(d.Schema, nil).Cols}, t, versions{})
	return faults, err
}

// Warning implements codec.Warner.
func (d *decoder) Warning() string { return cmp.Or(d.absent.Warning(), d.fitter.Epochs.Warning) }

func (d *decoder) run(steps []step) error {
	for {
		done, next := runUsual(steps, d.in.buf, d.in.p)
		d.in.p = next
		if done == len(steps) {
			return nil
		}
		if err := d.runStep(&steps[done]); err != nil {
			return err
		}
		steps = steps[done+1:]
	}
}

// runStep runs any step.
func (d *decoder) runStep(s *step) (err error) {
	switch s.op {
	case opGroup, opPeek, opDefault:
		return d.runNested(s)
	case opList:
		return s.wrap(d.list(s))
	case opUnion:
		if branch := d.in.index(len(s.steps)); branch >= 0 {
			return d.run(s.steps[branch : branch+1])
		}
	case opSkip, opSkipLong, opSkipSized:
		d.in.skip(s.typ)
	case opNull:
		err = fit.Null(s.col)
	case opJSON:
		d.text = d.printer.branch(d.text[:0], &d.in, s.union, s.typ)
		if d.in.err == nil {
			s.col.AppendBytes(d.text)
		}
	case opFail:
		err = s.err
	default:
		err = d.convert(s)
	}
	return s.wrap(cmp.Or(d.in.err, err)) // after an error of the input, err is only a consequence
}

func (s *step) wrap(err error) error {
	if err == nil || s.name == "" {
		return err
	}
	return &diagnosis.BadValue{Column: s.name, Cause: err}
}

func (d *decoder) runNested(s *step) error {
	if s.op == opGroup {
		return d.run(s.steps)
	}
	before := d.in
	if s.op == opDefault {
		d.in = cursor{buf: s.data}
	}
	err := d.run(s.steps)
	d.in = before
	d.in.spend(len(s.data))
	return cmp.Or(err, s.wrap(d.in.err))
}

func (d *decoder) list(s *step) (err error) {
	before := s.col.Elems[0].Len()
	for n, left := 1, int64(0); err == nil && d.in.item(&left); n++ {
		if err = d.run(s.steps); err != nil {
			err = fmt.Errorf("element %d: %w", n, err)
		}
	}
	if err == nil {
		err = d.in.err
	}
	if err == nil {
		s.col.AppendList()
		return nil
	}
	for _, elems := range s.col.Elems { // a rollback reaches only the elements of complete lists
		elems.Truncate(before)
	}
	return err
}

// convert reads a scalar, which its column may hold in another form or not at all.
func (d *decoder) convert(s *step) error {
	t, kind := s.typ, s.col.Type.Kind
	switch {
	case t.Kind == avroschema.Boolean:
		s.col.AppendBool(d.in.boolean())
		return nil
	case t.Kind == avroschema.Int || t.Kind == avroschema.Long:
		return d.integer(s, d.in.long())
	case t.Kind == avroschema.Float || t.Kind == avroschema.Double:
		x, bits := d.in.real(t)
		return d.fitter.Float(s.col, x, bits)
	case t.Kind == avroschema.Enum:
		s.col.AppendString(d.in.symbol(t))
		return nil
	case isDecimal(t) && kind != columnar.Bytes:
		unscaled, scale := d.in.decimal(t)
		if kind == columnar.String && !d.in.spend(max(scale, -scale)) {
			return nil
		}
		return d.fitter.Decimal(s.col, unscaled, scale)
	}
	text := d.in.bytes(t)
	switch {
	case d.in.err != nil:
		return nil
	case kind == columnar.Timestamp:
		micros, local, err := scalar.Time(text)
		if err != nil {
			return fmt.Errorf("%q is %w", fit.Short(text), err)
		}
		return d.fitter.Time(s.col, micros, columnar.Microsecond, local)
	case kind == columnar.String && t.Kind == avroschema.Fixed && t.Logical == avroschema.UUID:
		d.text = appendUUID(d.text[:0], text)
		text = d.text
	}
	return fit.Text(s.col, text)
}

func (d *decoder) integer(s *step, n int64) error {
	if unit, local, ok := timeUnit(s.typ); ok {
		return d.fitter.Time(s.col, n, unit, local)
	}
	if s.typ.Logical == avroschema.Date {
		return d.fitter.Date(s.col, n)
	}
	if s.col.Type.Kind == columnar.Timestamp && isTimeOfDay(s.typ) { // its digits spell no date
		return d.fitter.Time(s.col, n, s.col.Type.Unit, false)
	}
	return d.fitter.Int(s.col, n)
}

// appendUUID appends the notation of 16 bytes.
func appendUUID(dst, id []byte) []byte { return append(dst, uuid.UUID(id).String()...) }
