package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	schemas "github.com/millrace/millrace/internal/schemas/jsonschema"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var errNotJSON = errors.New("the payload is not JSON")

// reader passes payloads to the decoder of the format json. It does not validate them: that is the
// producer's job, and would cost many times as much as decoding.
type reader struct {
	codec.Decoder
	codec.Nuller
	absent registered.Absent
	schema *columnar.Schema
	text   []byte // scratch: an edited payload
}

func newReader(schema *columnar.Schema, want []string, cfg spec.Config) (registered.Reader, error) {
	d, err := plain.NewDecoder(schema, want, cfg)
	if err != nil {
		return nil, err
	}
	return &reader{Decoder: d, Nuller: d.(codec.Nuller), schema: schema}, nil
}

func parse(s *codec.Schema) (*schemas.Schema, shape, error) {
	parsed, err := schemas.Parse(s.Text, s.Imports)
	if err != nil {
		return nil, shape{}, err
	}
	return parsed, shapeOf(parsed.Root()), nil
}

// Plan implements registered.Reader.
func (r *reader) Plan(writer, pinned *codec.Schema) (registered.Decode, error) {
	// JSON can be read without its schema, so one that does not compile here fails no record.
	lacking := faults{}
	if _, root, err := parse(writer); err == nil && root.isValue(r.schema) {
		return r.decodeValue, nil
	} else if err == nil {
		lacking.find("", root, r.schema, rows.Object(r.schema))
	}
	var defaults *patch
	if pinned != nil {
		_, root, err := parse(pinned)
		if err != nil {
			return nil, err
		}
		defaults = newPatch(root, r.schema, rows.Object(r.schema), addDefault)
	}
	r.absent.Note(writer, "", slices.DeleteFunc(registered.Missing(lacking), defaults.supplies))
	return func(_, payload []byte) error {
		if defaults != nil {
			r.text = defaults.apply(r.text[:0], payload)
			payload = r.text
		}
		return r.Decode(payload)
	}, nil
}

// Warning implements codec.Warner.
func (r *reader) Warning() string { return cmp.Or(r.absent.Warning(), codec.Warning(r.Decoder)) }

func addDefault(p *patch, name string, member shape) {
	for _, part := range member.parts {
		if part.Default != nil {
			value, _ := json.Marshal(*part.Default) // it was parsed from JSON
			p.defaulted = append(p.defaulted, name)
			p.defaults = append(appendName(append(p.defaults, ','), name), value...)
			return
		}
	}
}

func (r *reader) decodeValue(_, payload []byte) error {
	if !json.Valid(payload) {
		return errNotJSON
	}
	r.text = append(append(appendName(append(r.text[:0], '{'), r.schema.Columns[0].Name), payload...), '}')
	return r.Decode(r.text)
}

// Faults implements registered.Reader.
func (r *reader) Faults(s *codec.Schema) (map[string]string, error) {
	_, root, err := parse(s)
	if err != nil {
		return nil, err
	}
	found := faults{}
	if root.isValue(r.schema) {
		found.find(r.schema.Columns[0].Name, root, r.schema, columnar.Entry{Column: 0})
	} else {
		found.find("", root, r.schema, rows.Object(r.schema))
	}
	return found, nil
}

// faults holds the reasons why columns cannot be read, by their paths.
type faults map[string]string

func (f faults) find(path string, s shape, schema *columnar.Schema, e columnar.Entry) {
	wanted, name := object, "an object"
	var t columnar.Type
	if e.Column >= 0 {
		t = schema.Columns[e.Column].Type
		wanted, name = typesIn(read, t), t.Values()
	}
	if has := s.types(); has&wanted == 0 && has != null {
		f.blame(path, e, fmt.Sprintf("is %s, which cannot be read as %s", has, name))
		return
	}
	if t.Kind == columnar.List {
		inner, elem := s.inner(t)
		f.find(path, inner, elem, rows.Element(elem))
	}
	for _, e := range e.Entries {
		if member, provided := s.property(e.Name); provided {
			f.find(join(path, e.Name), member, schema, e)
		} else {
			f.blame(join(path, e.Name), e, registered.NoField)
		}
	}
}

// blame records a fault of every column in e.
func (f faults) blame(path string, e columnar.Entry, why string) {
	if e.Column >= 0 {
		f[path] = why
	}
	for _, member := range e.Entries {
		f.blame(join(path, member.Name), member, why)
	}
}
