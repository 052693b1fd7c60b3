package avroschema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Limits of CanRead.
const (
	maxProblems = 100
	maxSteps    = 20_000_000 // branches, fields and symbols looked at; they multiply in unions
	maxPath     = 200        // bytes
)

// CanRead returns the reasons why s cannot read all data of the schema writer, or nil if it can. It
// follows the specification's rules of schema resolution, and also refuses what would be read as
// another value: a decimal of another scale, and a time in another unit.
func (s *Schema) CanRead(writer *Schema) []string {
	c := &comparison{seen: map[[2]*Type]bool{}}
	c.compare(s.Root, writer.Root, "")
	if c.steps > maxSteps {
		return []string{"the schemas are too complex to compare"}
	}
	return c.problems
}

type comparison struct {
	seen     map[[2]*Type]bool // each pair is compared once, which also ends recursion
	problems []string
	steps    int
}

// report adds a problem of the field at path, which is "" for the whole schema.
func (c *comparison) report(path, format string, args ...any) {
	if path != "" {
		path = "field " + path + ": "
	}
	if len(c.problems) < maxProblems {
		c.problems = append(c.problems, path+fmt.Sprintf(format, args...))
	}
}

func (c *comparison) compare(reader, writer *Type, path string) {
	for _, w := range writer.Choices() {
		if c.steps += len(reader.Choices()); c.steps > maxSteps {
			return
		}
		r := readerOf(w, reader.Choices())
		switch pair := [2]*Type{r, w}; {
		case r == nil:
			c.report(path, "the reader's %s cannot read the writer's %s", reader, w)
		case !c.seen[pair]:
			c.seen[pair] = true
			c.compareMatching(r, w, path)
		}
	}
}

// readerOf returns the best of a reader's choices for w, or nil.
func readerOf(w *Type, choices []*Type) *Type {
	short := w.ShortName()
	for _, matches := range []func(r *Type) bool{
		func(r *Type) bool { return r.Kind == w.Kind && r.Name == w.Name },
		func(r *Type) bool {
			return r.Kind == w.Kind && (r.ShortName() == short || slices.Contains(r.aliases, w.Name))
		},
		func(r *Type) bool { return promotes(w.Kind, r.Kind) },
	} {
		if i := slices.IndexFunc(choices, matches); i >= 0 {
			return choices[i]
		}
	}
	return nil
}

func promotes(from, to Kind) bool {
	return Int <= from && from < to && to <= Double || from == String && to == Bytes || from == Bytes && to == String
}

func (c *comparison) compareMatching(r, w *Type, path string) {
	if r.Logical == Decimal && w.Logical == Decimal && (r.Scale != w.Scale || r.Precision < w.Precision) {
		c.report(path, "the reader's decimal(%d,%d) cannot read the writer's decimal(%d,%d)", r.Precision, r.Scale, w.Precision, w.Scale)
	}
	if read, written := timeUnit(r), timeUnit(w); read != written && read != "" && written != "" {
		c.report(path, "the reader's %s would misread the writer's %s, which has another unit", r.Attributes["logicalType"], w.Attributes["logicalType"])
	}
	c.steps += len(r.Fields) + len(w.Fields) + len(r.Symbols) + len(w.Symbols)
	switch r.Kind {
	case Record:
		c.compareRecords(r, w, path)
	case Array, Map:
		c.compare(r.Elem, w.Elem, path)
	case Fixed:
		if r.Size != w.Size {
			c.report(path, "%s has %d bytes in the reader's schema and %d in the writer's", r, r.Size, w.Size)
		}
	case Enum:
		known := map[string]bool{}
		for _, symbol := range r.Symbols {
			known[symbol] = true
		}
		fallback, ok := r.Attributes["default"].(string)
		for _, symbol := range w.Symbols {
			if !known[symbol] && !(ok && known[fallback]) {
				c.report(path, "the reader's %s lacks the symbol %s and has no default", r, symbol)
			}
		}
	}
}

// timeUnit returns the unit of a date, a time of day or a timestamp, or "". Debezium's own names do not
// count: it changes them with a column's precision, and its readers follow.
func timeUnit(t *Type) string {
	name, _ := t.Attributes["logicalType"].(string)
	if kind, unit, ok := strings.Cut(strings.TrimPrefix(name, "local-"), "-"); ok && (kind == "time" || kind == "timestamp") {
		return unit
	} else if name == Date {
		return "days"
	}
	return ""
}

func (c *comparison) compareRecords(r, w *Type, path string) {
	if len(path) > maxPath {
		path = "…" + strings.ToValidUTF8(path[len(path)-maxPath:], "")
	}
	if path != "" {
		path += "."
	}
	written := map[string]*Field{}
	for _, f := range w.Fields {
		written[f.Name] = f
	}
	for _, f := range r.Fields {
		from := written[f.Name]
		for _, alias := range f.Aliases {
			from = cmp.Or(from, written[alias])
		}
		switch {
		case from != nil:
			c.compare(f.Type, from.Type, path+f.Name)
		case f.Default == nil:
			c.report(path+f.Name, "the reader's schema has no default for it, and the writer's lacks it")
		}
	}
}
