package infer

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/text/yamltext"
)

// headLines is the number of lines that decide the format.
const headLines = 200

// Record is a record of a topic.
type Record struct {
	Topic                  string
	Key, Value             []byte // nil for null
	KeySchema, ValueSchema []byte // see codec.Message
	Partition              int32
	Offset, TimeMs         int64
	Contents               sinkwatermark.Contents // what its headers state
}

// sample is the start of a topic, or of a file with a record for each line.
type sample struct {
	path, topic string
	records     []Record
	notUTF8     error  // of the first line that is not UTF-8, with its place
	named       string // the format that the files' extension announces, or ""
	fileStarts  []int  // the index in records of each file's first line
	whole       bool   // the input has nothing else
	query       bool
	thorough    bool // the query is to become a pipeline
	hints       Hints
	folders     folders

	survey   *Survey   // nil for the first guess
	examples []example // of survey

	maxLines, maxBytes int // of a file
}

func (in *sample) readFile(ctx context.Context) error {
	in.named = cmp.Or(in.hints.Format, namedFormat(in.path))
	left, file := in.maxBytes, ""
	isFull := func() bool { return left <= 0 && len(in.records) > 1 }
	add := func(line []byte) {
		if isFull() || in.query && len(in.records) >= in.maxLines {
			return
		}
		if len(line) > maxRowBytes {
			line = line[:min(len(line), in.maxBytes)]
		}
		left -= len(line)
		in.records = append(in.records, Record{Value: line})
	}
	n, err := parseNode(in.linesNode(), "UTC", nil)
	if err != nil {
		return err
	}
	in.whole, err = readNode(ctx, n, func(split connectors.Split, r *connectors.Read) bool {
		if split.ID != file && r.Batch.Rows+len(r.Errors) > 0 {
			in.named = cmp.Or(in.named, namedFormat(split.ID))
			file, in.fileStarts = split.ID, append(in.fileStarts, len(in.records))
		}
		if r.Batch.Rows > 0 && len(r.Record) > 0 {
			in.addFolders(r.Record[0].ValueStr(0))
		}
		if in.notUTF8 == nil {
			if i := slices.IndexFunc(r.Errors, func(e connectors.DecodeError) bool { return !utf8.Valid(e.Raw) }); i >= 0 {
				in.notUTF8 = fmt.Errorf("%s, line %d: %w", split.ID, r.Errors[i].Offset, r.Errors[i].Err)
			}
		}
		failed := r.Errors // lines that are not UTF-8 keep their places
		for i := range r.Batch.Rows {
			for ; len(failed) > 0 && failed[0].Offset < r.Batch.Pos.Offset[i]; failed = failed[1:] {
				add(bytes.Clone(failed[0].Raw))
			}
			add([]byte(r.Batch.Cols[0].(*array.String).Value(i)))
		}
		for _, e := range failed {
			add(bytes.Clone(e.Raw))
		}
		return !isFull() && len(in.records) < in.maxLines
	})
	if len(in.records) == 1 && left <= 0 && in.isJSON() { // a single line holds all rows, so its beginning will do
		in.records[0].Value, in.whole = in.records[0].Value[:in.maxBytes], false
	}
	return err
}

// checkNames returns the error of a file whose columns cannot be named, because it is not UTF-8. Other text that is not
// UTF-8 fails later, with its row.
func (in *sample) checkNames(s *Source) error {
	garbled := func(name string) bool { return strings.ContainsRune(name, utf8.RuneError) }
	if in.notUTF8 != nil && (s.Format == "csv" && garbled(in.head()[0]) || slices.ContainsFunc(s.header, garbled) ||
		slices.ContainsFunc(s.Columns, func(c *Column) bool { return slices.ContainsFunc(c.Path, garbled) })) {
		return in.notUTF8
	}
	return nil
}

// linesNode declares the files as a source of lines.
func (in *sample) linesNode() string {
	// A JSON array is often a single line.
	verb, key := verbOf(in.path)
	return verb + ": {" + key + ": " + yamltext.Scalar(in.path) + ", encoding: " + yamltext.Scalar(in.hints.Options["encoding"]) + ", max_line: 64MiB}\nformat: lines\nrecord: {path: path}\n"
}

// source returns a Source that reads the input as lines.
func (in *sample) source() *Source {
	s := &Source{Path: in.path, Topic: in.topic, Format: "lines", encoding: in.hints.Options["encoding"], options: map[string]string{}, query: in.query, sample: in}
	s.obey()
	return s
}

// head returns the lines that decide the format.
func (in *sample) head() []string { return in.lines(headLines) }

// lines returns the first n lines that are not blank.
func (in *sample) lines(n int) []string {
	var lines []string
	for _, r := range in.records {
		if len(lines) < n && len(bytes.TrimSpace(r.Value)) > 0 {
			lines = append(lines, string(r.Value))
		}
	}
	return lines
}

// isBinary reports whether at least half of the first lines have bytes that no text has.
func (in *sample) isBinary() bool {
	head := in.head()
	return 2*count(head, func(line string) bool {
		return !utf8.ValidString(line) && in.topic != "" || strings.ContainsFunc(line, func(r rune) bool { return r < '\t' })
	}) >= len(head)
}

// eachRow cuts the sample into rows as the source will with d. Each file of a pattern has its own
// header. The error is about the first file's; the check reports the others.
func (in *sample) eachRow(d codec.Decoder, visit func(row []byte)) error {
	if in.topic != "" {
		for _, r := range in.records {
			if r.Value != nil {
				visit(r.Value)
			}
		}
		return nil
	}
	for i, text := range in.files() {
		framer := codec.FramerOf(d)
		start, _, err := framer.Head(text, true)
		if err != nil && i == 0 {
			return err
		}
		for rest := text[start:]; err == nil && len(rest) > 0; {
			row, n := framer.Next(rest, len(rest), true)
			if row != nil {
				visit(row)
			}
			rest = rest[n:]
		}
	}
	return nil
}

// files returns the sampled text of each file.
func (in *sample) files() (texts [][]byte) {
	for i, r := range in.records {
		if _, starts := slices.BinarySearch(in.fileStarts, i); starts || i == 0 {
			texts = append(texts, nil)
		}
		last := len(texts) - 1
		texts[last] = append(append(texts[last], r.Value...), '\n')
	}
	return texts
}

func count[T any](all []T, is func(T) bool) (n int) {
	for _, v := range all {
		if is(v) {
			n++
		}
	}
	return n
}
