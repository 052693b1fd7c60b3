package outputs

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/operators/columnar"
)

// These bound the earlier versions of a sink, and those of all sinks.
const (
	maxVersions     = 32
	maxVersionBytes = maxBytes / 4
)

// Encoding is how the records of a sink hold its rows.
type Encoding struct {
	Format  string            `json:"format"`
	Options map[string]string `json:"options,omitempty"` // of the format
	Columns []Column          `json:"columns"`
	// Definitions has a hash for each column that an aggregate computes under that name; see Redefines.
	Definitions map[string]string `json:"definitions,omitempty"`
}

// Column is a column of a Sink.
type Column struct {
	Name string   `json:"name"`
	Type string   `json:"type"`
	Path []string `json:"path,omitempty"` // of an object's member
	// Undeclared is set if the records have the column's members inline.
	Undeclared bool `json:"undeclared,omitempty"`
}

func columnOf(c columnar.Column) Column {
	text := c.Type.String()
	if undeclared.Find(c.Type.Elem) >= 0 { // only this text shows it
		text = c.Type.Declaration()
	}
	return Column{c.Name, text, c.Path(), undeclared.Is(c)}
}

// Version is the Encoding of the records that an earlier version of a pipeline has written. They follow those of
// the Version before it.
type Version struct {
	Until Mark `json:"until"`
	Encoding
}

// ByName reports whether a record names its values, so that it can be read with other columns than it was written with.
func (e *Encoding) ByName() bool { return e.Format != "csv" && e.Format != "lines" }

// Schema returns the columns. The Encoding must be that of a sink that Outputs.Sink has returned, or of its Versions.
func (e *Encoding) Schema() *columnar.Schema {
	schema, _ := e.check()
	return schema
}

// Widens reports whether the values of a column that were written with one type can be decoded with another.
func (e *Encoding) Widens(written, read columnar.Type) bool {
	switch read.Kind {
	case columnar.Float64:
		return written.Kind == columnar.Int64 || written.Kind == columnar.Decimal
	case columnar.Decimal:
		return written.Kind == columnar.Int64 || written.Kind == columnar.Decimal && written.Scale < read.Scale
	case columnar.String:
		return e.Format == "csv" && written.Kind != columnar.String
	case columnar.JSON:
		return e.Format == "json" && written.Kind != columnar.JSON
	case columnar.List:
		return written.Kind == columnar.List && !written.SameValues(read) && (written.Map == nil) == (read.Map == nil) &&
			slices.EqualFunc(written.Elem.Columns, read.Elem.Columns, func(w, r columnar.Column) bool {
				return w.Name == r.Name && (r.Type.Nullable || !w.Type.Nullable) && (w.Type.SameValues(r.Type) || e.Widens(w.Type, r.Type))
			})
	}
	return false
}

// holds reports whether the records have values for some columns of another Encoding.
func (e *Encoding) holds(columns []string, of *Encoding) bool {
	written, read := e.Schema(), of.Schema()
	return written != nil && read != nil && !slices.ContainsFunc(columns, func(name string) bool {
		w, r := written.Index(name), read.Index(name)
		return w < 0 || !written.Columns[w].Type.SameValues(read.Columns[r].Type) && !e.Widens(written.Columns[w].Type, read.Columns[r].Type)
	})
}

func (e *Encoding) equal(o *Encoding) bool {
	return e.Format == o.Format && maps.Equal(e.Options, o.Options) && reflect.DeepEqual(e.Columns, o.Columns) &&
		!slices.ContainsFunc(e.Columns, func(c Column) bool { return e.Redefines(c.Name, o) })
}

// check returns the columns, or why the Encoding cannot be used.
func (e *Encoding) check() (*columnar.Schema, error) {
	for name := range e.Options {
		if !slices.Contains(readOptions, name) {
			return nil, fmt.Errorf("format option %s", name)
		}
	}
	if len(e.Columns) == 0 || hasControls(e.Format) {
		return nil, fmt.Errorf("format %.100q with %d columns", e.Format, len(e.Columns))
	}
	var columns []columnar.Column
	for _, c := range e.Columns {
		t, err := columnar.ParseType(c.Type)
		if err != nil {
			return nil, err
		}
		if len(c.Path) == 0 {
			c.Path = []string{c.Name}
		}
		if len(c.Path) > maxDepth || slices.Contains(c.Path, "") {
			return nil, fmt.Errorf("column %.100q has an invalid name", c.Name)
		}
		t.Undeclared = c.Undeclared
		columns = append(columns, columnar.Member(t, c.Path...))
	}
	return columnar.NewSchema(columns...)
}

// endVersion notes that the records up to end have the Encoding of old, unless old has written none.
func (s *Sink) endVersion(old *Sink, end *Mark) {
	last := Mark{TopicID: end.TopicID}
	s.Versions = slices.DeleteFunc(slices.Clone(s.Versions), func(v Version) bool { return !restoredtopic.Related(v.Until.TopicID, end.TopicID) })
	if n := len(s.Versions); n > 0 && s.Versions[n-1].Until.TopicID == end.TopicID {
		last = s.Versions[n-1].Until
	}
	if !last.Reaches(*end) {
		s.Versions = append(s.Versions, Version{*end, old.Encoding})
	}
}

// limitVersions forgets the oldest versions beyond a size in bytes. Their records then pass for those of the
// next version. If that would confuse their values, queries must leave them out.
func (s *Sink) limitVersions(bytes int) {
	for len(s.Versions) > 0 {
		if encoded, _ := json.Marshal(s.Versions); len(s.Versions) <= maxVersions && len(encoded) <= bytes {
			return
		}
		first, next := s.Versions[0], &s.Encoding
		s.Versions = s.Versions[1:]
		if len(s.Versions) > 0 {
			next = &s.Versions[0].Encoding
		}
		if s.Since != nil && s.Since.Reaches(first.Until) {
			s.Former = slices.DeleteFunc(slices.Clone(s.Former), func(f FormerShape) bool { return f.Since == nil || !f.Since.Reaches(first.Until) })
		} else if !first.ByName() || first.Format != next.Format {
			s.Since, s.Former = &first.Until, nil
		}
	}
}
