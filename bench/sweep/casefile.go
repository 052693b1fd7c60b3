package main

import (
	"embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The kinds of cases. Each has a file in the directory cases.
const (
	expression = "expr"
	sqlScalar  = "sql"
	aggregate  = "aggregate"
	query      = "query"
	operator   = "operator"
	format     = "format"
)

//go:embed cases
var caseFiles embed.FS

// A sweepCase is an unindented line of a case file, its title, with the lines "key: value" that are indented below it.
// cases/README.md describes the keys.
type sweepCase struct {
	kind, title string

	duckdb, floor, sql, steps, sinks, source string
	input, columns, schema, in, runs, covers string
	gap                                      string
	equals                                   string // the result of the example that the case is derived from
	target, within, divide                   float64
}

func readCases(kind string) ([]sweepCase, error) {
	text, err := caseFiles.ReadFile("cases/" + kind + ".txt")
	if err != nil {
		return nil, err
	}
	var cases []sweepCase
	for i, line := range strings.Split(string(text), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] != ' ' || cases == nil:
			cases = append(cases, sweepCase{kind: kind, title: line})
		default:
			key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			if err := cases[len(cases)-1].set(key, value); err != nil {
				return nil, fmt.Errorf("cases/%s.txt:%d: %w", kind, i+1, err)
			}
		}
	}
	return cases, nil
}

// set sets a number, or adds a line to a text.
func (c *sweepCase) set(key, value string) (err error) {
	texts := map[string]*string{
		"duckdb": &c.duckdb, "floor": &c.floor, "sql": &c.sql, "step": &c.steps, "sink": &c.sinks, "source": &c.source, "input": &c.input,
		"columns": &c.columns, "schema": &c.schema, "in": &c.in, "runs": &c.runs, "covers": &c.covers, "gap": &c.gap,
	}
	numbers := map[string]*float64{"target": &c.target, "within": &c.within, "divide": &c.divide}
	switch {
	case key == "runs" && !slices.Contains([]string{"backlog", "history", "read"}, value):
		return fmt.Errorf("runs is %q, want backlog, history or read", value)
	case texts[key] != nil:
		*texts[key] = strings.TrimSpace(*texts[key] + "\n" + value)
	case numbers[key] != nil:
		*numbers[key], err = strconv.ParseFloat(value, 64)
	default:
		err = fmt.Errorf("unknown key %q; see cases/README.md", key)
	}
	return err
}
