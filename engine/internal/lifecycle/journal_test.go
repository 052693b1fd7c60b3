package lifecycle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The source `journal` stands for the changes of a database: a table of one split that is no topic, and
// that can be truncated. Its other side is a file with a change in each line, and its position counts lines.
// It loses its connection at random.

func init() {
	connectors.RegisterSource(&connectors.SourceSpec{
		Name: "journal", Fields: []spec.Field{{Name: "path", Type: spec.String, Primary: true}},
		Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
			return &connectors.SourcePlan{Schema: in.Schema, Changes: true, New: func(env connectors.Env, _ []string) (connectors.Source, error) {
				return &journal{source: env.Node, path: filepath.Join(env.Dir, in.Config.Get("path").Text), schema: in.Schema}, nil
			}}, nil
		},
	})
}

// A change is a line of a journal.
type change struct {
	K                  string
	G                  *string
	V                  *int64
	At                 time.Time
	Deletes, Truncates bool
}

func (r record) change() []byte {
	v := row{values: r.values}.with("deletes", r.deletes).with("truncates", r.truncates).values
	return append(record{values: v}.json(), '\n')
}

// A journal is the source, and a copy of it is a reader.
type journal struct {
	source, path string
	schema       *columnar.Schema
	next, until  int // until is the end of a replay, or -1
}

func (j *journal) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "journal"}}, nil
}

func (j *journal) Open(_ context.Context, _ connectors.Split, position []byte) (connectors.Reader, error) {
	return j.reader(position, -1), nil
}

func (j *journal) Replay(_ context.Context, _ connectors.Split, from, until []byte) (connectors.Reader, error) {
	return j.reader(from, linesBefore(until)), nil
}

func (j *journal) Extent(_ context.Context, _ connectors.Split, until []byte) (connectors.Extent, error) {
	return connectors.Extent{Rows: int64(linesBefore(until))}, nil
}

func (j *journal) reader(from []byte, until int) *journal {
	return &journal{j.source, j.path, j.schema, linesBefore(from), until}
}

func linesBefore(position []byte) int {
	n, _ := strconv.Atoi(string(position)) // 0 for none
	return n
}

func (j *journal) Read(ctx context.Context) (*connectors.Read, error) {
	if j.next == j.until {
		return nil, io.EOF
	}
	unread := j.unread()
	if len(unread) == 0 && wait.For(ctx, 100*time.Millisecond) == nil {
		unread = j.unread()
	}
	if len(unread) > 0 && j.until < 0 && rand.N(10) == 0 {
		return nil, connectors.Transient(errors.New("the connection is lost"))
	}
	read, batch := &connectors.Read{}, &columnar.Batch{Schema: j.schema, Pos: &columnar.Positions{Source: j.source, Split: "journal"}}
	var columns []*columnar.Buffer
	for _, c := range j.schema.Columns {
		columns = append(columns, columnar.NewBuffer(c.Type, 0))
	}
	read.AtEnd = true
	for i, line := range unread {
		var c change
		if check(json.Unmarshal(line, &c)); i > 0 && (c.Truncates || rand.N(4) == 0) {
			read.AtEnd = false
			break
		}
		if j.next++; c.Truncates {
			read.Truncated, read.TruncatedAt = true, c.At.UnixMicro()
			continue
		}
		c.appendTo(columns)
		batch.Rows, batch.Back, batch.Pos.Offset = batch.Rows+1, append(batch.Back, c.Deletes), append(batch.Pos.Offset, int64(j.next))
		read.Timestamps = append(read.Timestamps, c.At.UnixMicro())
	}
	for _, c := range columns {
		batch.Cols = append(batch.Cols, c.Array())
	}
	read.Batch, read.Next = batch, []byte(strconv.Itoa(j.next))
	return read, nil
}

// unread returns the whole lines after the reader's position.
func (j *journal) unread() [][]byte {
	text, _ := os.ReadFile(j.path) // a worker that was killed may outlive the file
	lines := slices.Collect(bytes.Lines(text[:1+bytes.LastIndexByte(text, '\n')]))
	if j.until >= 0 {
		lines = lines[:min(j.until, len(lines))]
	}
	return lines[min(j.next, len(lines)):]
}

func (j *journal) Committed(context.Context, []byte) error { return nil }
func (j *journal) Close() error                            { return nil }

// appendTo adds the change to buffers for tableColumns.
func (c change) appendTo(columns []*columnar.Buffer) {
	if c.G == nil {
		columns[0].AppendNull()
	} else {
		columns[0].AppendString(*c.G)
	}
	if c.V == nil {
		columns[1].AppendNull()
	} else {
		columns[1].AppendInt64(*c.V)
	}
	columns[2].AppendInt64(c.At.UnixMicro())
	columns[3].AppendString(c.K)
}
