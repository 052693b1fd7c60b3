package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strconv"

	"github.com/millrace/millrace/operators/columnar"
)

// guess infers a schema from sample rows.
type guess struct {
	columns []guessedColumn
	at      map[string]int
	rows    int
}

type guessedColumn struct {
	name string
	kind columnar.Kind // Invalid: all values so far are null
	rows int           // rows with a non-null value
}

// add records a decoded JSON value of the current row.
func (g *guess) add(name string, value any) {
	i, known := g.at[name]
	if !known {
		if g.at == nil {
			g.at = map[string]int{}
		}
		i = len(g.columns)
		g.at[name] = i
		g.columns = append(g.columns, guessedColumn{name: name})
	}
	c := &g.columns[i]
	if value == nil {
		return
	}
	c.rows++
	c.kind = commonKind(c.kind, kindOf(value))
}

// objects samples a sequence or array of JSON objects. It stops at the first error, which the
// real decoder will hit too.
func (g *guess) objects(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if first := bytes.TrimSpace(text); len(first) > 0 && first[0] == '[' {
		if _, err := d.Token(); err != nil {
			return err
		}
	}
	for {
		open, err := d.Token()
		if errors.Is(err, io.EOF) || open == json.Delim(']') {
			return nil
		}
		if err != nil {
			return err
		}
		if open != json.Delim('{') {
			return errNoObject
		}
		g.rows++
		for d.More() {
			name, err := d.Token()
			if err != nil {
				return err
			}
			var value any
			if err := d.Decode(&value); err != nil {
				return err
			}
			g.add(name.(string), value)
		}
		if _, err := d.Token(); err != nil {
			return err
		}
	}
}

var errNoObject = errors.New("a row must be a JSON object")

// schema returns a schema that fits all sampled rows.
func (g *guess) schema() (*columnar.Schema, error) {
	var columns []columnar.Column
	for _, c := range g.columns {
		typ := columnar.Type{Kind: c.kind, Nullable: c.rows < g.rows}
		if c.kind == columnar.Invalid {
			typ.Kind = columnar.String
		}
		columns = append(columns, columnar.Column{Name: c.name, Type: typ})
	}
	return columnar.NewSchema(columns...)
}

// timeText matches the start of an unambiguous timestamp.
var timeText = regexp.MustCompile(`^\d{4}-\d\d-\d\d([T ]\d\d:\d\d|$)`)

func kindOf(value any) columnar.Kind {
	switch v := value.(type) {
	case bool:
		return columnar.Bool
	case json.Number:
		if _, err := strconv.ParseInt(v.String(), 10, 64); err == nil {
			return columnar.Int64
		}
		return columnar.Float64
	case string:
		if timeText.MatchString(v) {
			return columnar.Timestamp
		}
		return columnar.String
	}
	return columnar.JSON
}

// commonKind returns a kind that can hold values of both a and b.
func commonKind(a, b columnar.Kind) columnar.Kind {
	pair := func(x, y columnar.Kind) bool { return a == x && b == y || a == y && b == x }
	switch {
	case a == b || a == columnar.Invalid:
		return b
	case pair(columnar.Int64, columnar.Float64):
		return columnar.Float64
	case pair(columnar.Timestamp, columnar.String):
		return columnar.String
	}
	return columnar.JSON
}

// plainNumber matches a JSON number, so 007 stays a string.
var plainNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$`)

// cellValue infers the value of a CSV cell.
func cellValue(text string) any {
	switch {
	case text == "":
		return nil
	case text == "true" || text == "false":
		return text == "true"
	case plainNumber.MatchString(text):
		return json.Number(text)
	}
	return text
}
