package dsl

import (
	_ "embed"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/text/fielddoc"
	"github.com/millrace/millrace/operators/spec"
)

//go:embed intro.md
var introduction string

// Docs returns the Markdown manual for a catalog: the syntax and types in intro.md, then every key,
// verb, format and rule. A test splits its output for the built-in verbs into pages of docs/reference.
func Docs(catalog Catalog) []byte {
	w := docWriter{catalog: catalog.orDefault()}
	w.b.WriteString(introduction)
	w.add("\n## Top-level keys\n\n")
	w.fields(topFields)
	w.common()
	w.errorPort()
	w.section("Sources", Source)
	w.section("Operators", Operator)
	w.section("Sinks", Sink)
	w.formats()
	w.rules("Messages", "An error keeps the pipeline from running. Operators and connectors add their own rules to this list.", rules)
	w.rules("Warnings", "`millrace lint` also warns about pipelines that are valid but risky.", warnings)
	return []byte(w.b.String())
}

type docWriter struct {
	catalog Catalog
	b       strings.Builder
}

func (w *docWriter) add(format string, args ...any) { fmt.Fprintf(&w.b, format, args...) }

// fields writes a table of fields, those of nested mappings included.
func (w *docWriter) fields(fields []spec.Field) {
	if len(fields) > 0 {
		w.add("| key | type | default | |\n|---|---|---|---|\n")
		w.rows("", fields)
	}
}

func (w *docWriter) rows(prefix string, fields []spec.Field) {
	for _, f := range fields {
		if !strings.ContainsAny(f.Example, `{" `) {
			f.Example = "" // one word says no more than the type
		}
		w.add("| `%s%s` | %s | %s | %s |\n", prefix, f.Name, fielddoc.Type(f), fielddoc.Default(f), cell(fielddoc.Text(f)))
		w.rows(prefix+f.Name+".", f.Fields)
	}
}

// cell escapes s for a Markdown table.
func cell(s string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(s), " "), "|", `\|`)
}

// common writes the keys that nodes share.
func (w *docWriter) common() {
	w.add("\n## Keys of every component\n\nA component is a source, an operator or a sink. It has one key that names its type, such as `topic` or `filter`, and accepts these keys too.\n\n")
	w.add("| key | on | default | |\n|---|---|---|---|\n")
	for _, c := range commonFields {
		var on []string
		for k := Source; k <= Sink; k++ {
			if c.kinds[k] {
				on = append(on, k.String()+"s")
			}
		}
		w.add("| `%s` | %s | %s | %s |\n", c.Name, strings.Join(on, ", "), fielddoc.Default(c.Field), cell(fielddoc.Text(c.Field)))
	}
	w.add("\n### event_time\n\n")
	w.fields(eventTimeFields)
}

func (w *docWriter) errorPort() {
	w.add("\n## Error rows\n\nA sink reads one component's failed rows from `<name>.errors`, or all of the pipeline's from `errors`. They have these columns.\n\n| column | type | |\n|---|---|---|\n")
	for _, c := range errorColumns {
		w.add("| `%s` | %s | %s |\n", c.name, cell(c.typ.String()), c.doc)
	}
}

// section writes all verbs of a kind.
func (w *docWriter) section(title string, k Kind) {
	w.add("\n## %s\n", title)
	for _, name := range w.catalog.verbs(k) {
		v, _ := w.catalog.verb(k, name)
		w.add("\n### %s\n\n%s\n\n", name, v.summary)
		if v.doc != "" {
			w.add("%s\n\n", strings.TrimSpace(v.doc))
		}
		if len(v.formats) > 0 {
			w.add("Formats: %s", fielddoc.Codes(v.formats))
			if v.format != "" {
				w.add("; the default is `%s`", v.format)
			}
			w.add(".\n\n")
		}
		if takesUserMap(v.fields) {
			w.add("The value is a mapping: %s.\n", v.fields[0].Doc)
		} else {
			w.fields(withShortForm(name, v.fields))
		}
		w.parts(v.record)
		if v.example != "" {
			w.add("\n```yaml\n%s\n```\n", strings.Trim(v.example, "\n"))
		}
	}
}

// withShortForm returns a verb's fields, with the primary field's shorthand shown rather than explained.
func withShortForm(verb string, fields []spec.Field) []spec.Field {
	fields = slices.Clone(fields)
	for i, f := range fields {
		if f.Primary {
			fields[i].Primary = false
			fields[i].Doc = fmt.Sprintf("%s Short form: `%s: %s`.", fielddoc.Sentence(f.Doc), verb, strings.ToUpper(f.Name))
		}
	}
	return fields
}

// parts writes the metadata available to a source's `record` key.
func (w *docWriter) parts(parts []connectors.Part) {
	if len(parts) == 0 {
		return
	}
	w.add("\nMetadata available to `record`:\n\n| part | type | |\n|---|---|---|\n")
	for _, p := range parts {
		name := p.Name
		if p.Members {
			name += `["name"]`
		}
		w.add("| `%s` | %s | %s |\n", name, cell(p.Type.String()), cell(fielddoc.Sentence(p.Doc)))
	}
}

func (w *docWriter) formats() {
	w.add("\n## Formats\n")
	for i, f := range w.catalog.Formats {
		w.add("\n### %s\n\n%s\n\n", f.Name, f.Summary)
		if f.Doc != "" {
			w.add("%s\n\n", strings.TrimSpace(f.Doc))
		}
		if i == 0 || !reflect.DeepEqual(f.Fields, w.catalog.Formats[i-1].Fields) { // not an alias
			w.fields(f.Fields)
		}
	}
}

func (w *docWriter) rules(title, about string, rules map[string]string) {
	w.add("\n## %s\n\n%s\n\n", title, about)
	for _, rule := range slices.Sorted(maps.Keys(rules)) {
		w.add("- `%s`: %s\n", rule, rules[rule])
	}
}
