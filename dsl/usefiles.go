package dsl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/internal/text/bom"
	"github.com/millrace/millrace/operators/spec"
)

// ReadFile is the Catalog.ReadFile for the files of this machine. It refuses pipes and devices, which may never end.
func ReadFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file")
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("it exceeds the limit of %d bytes", maxFileBytes)
	}
	return os.ReadFile(path)
}

// usedFiles holds the files that one Parse has read, by path. A graph that is parsed again under other rules gets the
// same text, and adds no file.
type usedFiles map[string]usedFile

type usedFile struct {
	text []byte
	err  error
}

// A document is a file that is parsed, once for all its uses.
type document struct {
	path    string
	root    *yaml.Node // nil if the file is invalid
	text    []byte
	lines   [][]rune
	literal bool            // it holds data, in which ${ is no variable
	names   map[string]bool // see variables
}

// documentParsers has the parser for each extension that a used file can have.
var documentParsers = map[string]struct {
	parse   func(*file, []byte) *yaml.Node
	literal bool
}{
	".yaml": {parseYAML, false}, ".yml": {parseYAML, false}, ".json": {parseYAML, false},
	".jsonl": {parseJSONLines, true}, ".ndjson": {parseJSONLines, true},
	".sql": {parseText, false},
}

// open returns the file for the $use at a position, or reports why it cannot.
func (b *builder) open(path string, at spec.Pos) *document {
	doc := b.documents[path]
	if doc == nil {
		doc = b.load(path, at)
	}
	if doc == nil || doc.root == nil {
		b.f.incomplete = true
		return nil
	}
	return doc
}

func (b *builder) load(path string, at spec.Pos) *document {
	parser := documentParsers[strings.ToLower(filepath.Ext(path))]
	if b.f.readFile == nil {
		b.fail(at, "use", "this pipeline is only a text, which cannot use files").Hint = "write the value itself"
		return nil
	} else if parser.parse == nil {
		b.fail(at, "use", "$use cannot read %s", path).Hint = "a used file ends in .yaml, .yml, .json, .jsonl, .ndjson or .sql"
		return nil
	}
	used, known := b.f.used[path]
	if !known {
		used.text, used.err = b.f.readFile(path)
		b.f.used[path] = used
	}
	if errors.Is(used.err, fs.ErrNotExist) {
		b.fail(at, "use", "%s does not exist", path).Hint = "the path in $use starts at the folder of the file that has it"
		return nil
	} else if used.err != nil {
		b.fail(at, "use", "cannot read %s: %v", path, used.err)
		return nil
	}
	if b.filesLeft -= len(used.text); b.filesLeft < 0 {
		b.fail(at, "too-large", "the used files have more than %d bytes in all", maxTextBytes)
		b.refused = true
		return nil
	}
	text := bom.Decode(used.text)
	f := &file{name: path, lines: splitLines(text), usedAt: &at, reading: b.f.reading}
	doc := &document{path: path, text: text, lines: f.lines, literal: parser.literal}
	if f.checkText(text) {
		doc.root = parser.parse(f, text)
	}
	b.documents[path] = doc
	return doc
}

// variables returns the names of the variables anywhere in the file.
func (d *document) variables() map[string]bool {
	if d.names == nil {
		d.names = map[string]bool{}
		for _, m := range variableForm.FindAllSubmatch(d.text, -1) {
			if m[2] != nil {
				d.names[string(m[2])] = true
			}
		}
	}
	return d.names
}

// parseJSONLines returns a list with the value of each line.
func parseJSONLines(f *file, text []byte) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Line: 1, Column: 1}
	for i, line := range slices.Collect(bytes.Lines(text)) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		doc, err := decodeNode(yaml.NewDecoder(bytes.NewReader(translateJSONEscapes(line))))
		if err != nil || !json.Valid(line) {
			f.errorf(f.pos(i+1, 1), "use", "this line is not a JSON value")
			return nil
		}
		moveToLine(doc, i+1)
		list.Content = append(list.Content, doc.Content[0])
	}
	return list
}

func moveToLine(n *yaml.Node, line int) {
	n.Line = line
	for _, child := range n.Content {
		moveToLine(child, line)
	}
}

// verbatim is the style of a scalar that is a whole file. The library has no use for this combination.
const verbatim = yaml.LiteralStyle | yaml.FlowStyle

// parseText returns the file as one scalar.
func parseText(_ *file, text []byte) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: verbatim, Value: strings.ReplaceAll(string(text), "\r\n", "\n"), Line: 1, Column: 1}
}

// checkText reports a file that is too large, or not UTF-8.
func (f *file) checkText(text []byte) bool {
	switch {
	case len(text) > maxFileBytes:
		f.errorf(f.pos(1, 1), "too-large", "the file exceeds the limit of %d bytes", maxFileBytes)
	case !utf8.Valid(text):
		f.errorf(f.firstInvalid(text), "encoding", "this is not UTF-8")
	default:
		return true
	}
	return false
}
