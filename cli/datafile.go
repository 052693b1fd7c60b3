package cli

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// dataFile is a file of rows whose format and schema are inferred.
type dataFile struct {
	path   string
	zone   string // for times without a zone
	format string
	schema *columnar.Schema
}

// guessRows is the number of lines sampled for inference.
const guessRows = 1000

// openData infers a file's format from its name or first character, and its schema from its
// first rows.
func openData(ctx context.Context, path, zone string) (*dataFile, error) {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, usagef("file %s does not exist", path)
	} else if err != nil {
		return nil, usageError{err}
	}
	if !info.Mode().IsRegular() {
		return nil, usagef("%s is not a regular file; eval must read it twice", path)
	}
	f := &dataFile{path: path, zone: zone, format: "lines"}
	var text bytes.Buffer
	left := guessRows
	err = f.read(ctx, func(b *columnar.Batch, _ []connectors.DecodeError) bool {
		lines := b.Cols[0].(*array.String)
		for i := range b.Rows {
			text.WriteString(lines.Value(i) + "\n")
		}
		left -= b.Rows
		return left > 0
	})
	if err != nil {
		return nil, err
	}
	f.format = formatOf(path, text.Bytes())
	var g guess
	switch f.format {
	case "json":
		err = g.objects(text.Bytes())
		if g.rows > 0 {
			err = nil // the sample may end within a row
		}
	case "csv":
		err = g.table(text.Bytes())
	default:
		f.schema, err = columnar.NewSchema(columnar.Column{Name: "line", Type: columnar.Type{Kind: columnar.String}})
		return f, err
	}
	if err == nil {
		f.schema, err = g.schema()
	}
	if err != nil {
		return nil, fmt.Errorf("%s as %s: %w", path, f.format, err)
	}
	return f, nil
}

// formatOf infers the format from the extension, ignoring a compression suffix, or else from
// the first bytes.
func formatOf(path string, text []byte) string {
	name := strings.ToLower(path)
	for _, packed := range []string{".gz", ".zst", ".bz2"} {
		name = strings.TrimSuffix(name, packed)
	}
	switch filepath.Ext(name) {
	case ".json", ".jsonl", ".ndjson":
		return "json"
	case ".csv", ".tsv":
		return "csv"
	}
	if text = bytes.TrimSpace(text); len(text) > 0 && (text[0] == '{' || bytes.HasPrefix(text, []byte("[{"))) {
		return "json"
	}
	return "lines"
}

// table samples CSV rows. The first line is the header.
func (g *guess) table(text []byte) error {
	r := csv.NewReader(bytes.NewReader(text))
	r.LazyQuotes, r.FieldsPerRecord = true, -1
	head, _, _ := bytes.Cut(text, []byte("\n"))
	for _, delimiter := range ";\t|" {
		if bytes.Count(head, []byte(string(delimiter))) > bytes.Count(head, []byte(string(r.Comma))) {
			r.Comma = delimiter
		}
	}
	names, err := r.Read()
	if err != nil {
		return err
	}
	for {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		g.rows++
		for i, name := range names {
			if i < len(row) {
				g.add(name, cellValue(row[i]))
			} else {
				g.add(name, nil)
			}
		}
	}
	for i := range g.columns {
		if c := &g.columns[i]; c.kind == columnar.JSON { // a mix of numbers and text
			c.kind = columnar.String
		}
	}
	return nil
}

// read passes each batch to do until it returns false. do must not retain the batch.
func (f *dataFile) read(ctx context.Context, do func(*columnar.Batch, []connectors.DecodeError) bool) error {
	source := map[string]any{"file": map[string]string{"path": f.path}, "format": f.format}
	if f.schema != nil && f.format != "lines" {
		types := []byte{'{'}
		for i, c := range f.schema.Columns {
			if i > 0 {
				types = append(types, ',')
			}
			name, _ := json.Marshal(c.Name)
			types = fmt.Appendf(types, "%s:%q", name, c.Type)
		}
		source["schema"] = json.RawMessage(append(types, '}'))
	}
	text, err := json.Marshal(map[string]any{ // JSON is valid YAML
		"pipeline": "rows", "zone": f.zone, "sources": map[string]any{"rows": source}, "sinks": map[string]any{"out": map[string]any{"from": "rows", "stdout": nil}},
	})
	if err != nil {
		return err
	}
	keep := func(name string) (string, bool) { return "${" + name + "}", true }
	g, err := dsl.Parse(f.path, text, dsl.Catalog{Getenv: keep})
	if err != nil {
		return err
	}
	src, err := g.Nodes[0].Source.New(connectors.Env{Node: "rows"}, nil)
	if err != nil {
		return err
	}
	defer src.Close()
	splits, err := src.Splits(ctx)
	if err != nil {
		return err
	}
	for _, s := range splits {
		more, err := readSplit(ctx, src, s, do)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

func readSplit(ctx context.Context, src connectors.Source, s connectors.Split, do func(*columnar.Batch, []connectors.DecodeError) bool) (more bool, err error) {
	r, err := src.Open(ctx, s, nil)
	if err != nil {
		return false, err
	}
	defer r.Close()
	for {
		rd, err := r.Read(ctx)
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if rd.Batch != nil && !do(rd.Batch, rd.Errors) {
			return false, nil
		}
	}
}
