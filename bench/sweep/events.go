package main

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/csv"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// eventGap is the event time between two rows, and their pace behind a history.
const eventGap = 20 * time.Millisecond

// givenColumn holds the literal of a function's example.
const givenColumn = "given"

// A column is a field of the events. A row's value depends only on its number, so a short input is the start of a longer one.
type column struct {
	name           string
	millrace, duck string // its types
	value          func(row int, d *dice) string
}

type dice struct{ rand.PCG }

func (d *dice) below(n int) int             { return int(d.Uint64() % uint64(n)) }
func (d *dice) number(from, to int) string  { return strconv.Itoa(from + d.below(to-from+1)) }
func (d *dice) oneOf(some ...string) string { return some[d.below(len(some))] }
func (d *dice) price() string               { return d.number(0, 499) + "." + d.number(10, 99) }
func (d *dice) email() string               { return d.word() + d.number(1, 9999) + "@" + d.word() + ".Example.com" }
func (d *dice) moment() time.Time {
	return time.Unix(int64(1_600_000_000+d.below(150_000_000)), 0).UTC()
}

func (d *dice) word() string {
	return d.oneOf("barley", "flour", "grain", "hopper", "millstone", "oats", "rye", "sack", "sluice", "spelt", "weir", "wheel")
}

func (d *dice) float(from, to float64) string {
	return strconv.FormatFloat(from+(to-from)*float64(d.Uint64()>>11)/(1<<53), 'f', -1, 64)
}

// array returns a JSON array of one to five elements.
func (d *dice) array(element func() string) string {
	elements := make([]string, 1+d.below(5))
	for i := range elements {
		elements[i] = element()
	}
	return "[" + strings.Join(elements, ",") + "]"
}

func (d *dice) tags() string { return d.array(func() string { return `"` + d.word() + `"` }) }

func (d *dice) items() string {
	return d.array(func() string { return `{"code":"c` + d.number(100, 999) + `","units":` + d.number(1, 9) + "}" })
}

func typed(name, millrace, duck string, value func(*dice) string) column {
	return column{name, millrace, duck, func(_ int, d *dice) string { return value(d) }}
}

func text(name string, value func(*dice) string) column {
	return typed(name, "string", "VARCHAR", value)
}

// columns gives each value as a field of CSV, in which "" is null.
var columns = []column{
	{"id", "int64", "BIGINT", func(row int, _ *dice) string { return strconv.Itoa(row) }},
	{"ts", "timestamp", "TIMESTAMP", func(row int, _ *dice) string {
		return time.Date(2026, 5, 4, 0, 0, 0, 0, time.UTC).Add(time.Duration(row) * eventGap).Format("2006-01-02T15:04:05.000Z")
	}},
	text("shop", func(d *dice) string { return "shop " + d.number(1, 20) }),
	text("buyer", func(d *dice) string { return "buyer-" + d.number(1, 10_000) }),
	text("token", func(d *dice) string { return "t" + d.number(1_000_000, 1_999_999) }),
	typed("qty", "int64", "BIGINT", func(d *dice) string { return d.number(1, 12) }),
	typed("score", "int64", "BIGINT", func(d *dice) string { return d.number(0, 999) }),
	typed("price", "decimal(2)", "DECIMAL(18, 2)", (*dice).price),
	typed("weight", "float64", "DOUBLE", func(d *dice) string { return d.float(1, 700) }),
	typed("ratio", "float64", "DOUBLE", func(d *dice) string { return d.float(-1, 1) }),
	typed("paid", "bool", "BOOLEAN", func(d *dice) string { return d.oneOf("true", "true", "false") }),
	typed("born", "timestamp", "TIMESTAMP", func(d *dice) string { return d.moment().Format(time.RFC3339) }),
	typed("due", "date", "DATE", func(d *dice) string { return d.moment().Format(time.DateOnly) }),
	typed("remark", "string|null", "VARCHAR", func(d *dice) string { return d.oneOf("", d.word(), d.word()) }),
	text("word", (*dice).word),
	text("email", (*dice).email),
	text("person", func(d *dice) string {
		return d.oneOf("Inès", "Björn", "maria", "Ελένη", "Tom") + " " + d.oneOf("Novák", "Okafor", "van Dijk", "Çelik")
	}),
	text("line", func(d *dice) string {
		return fmt.Sprintf("%s sent %d kg of %s to the %s, lot %d; reply to %s", d.word(), d.below(900), d.word(), d.word(), d.below(1e6), d.email())
	}),
	text("padded", func(d *dice) string { return " " + d.word() + "   " }),
	text("url", func(d *dice) string {
		return "https://" + d.word() + ".example.com/lots/" + d.number(1, 1e6) + "?sort=" + d.word() + "&find=cr%C3%A8me&from=" + d.number(0, 500)
	}),
	text("digits", func(d *dice) string { return d.number(0, 1e7) }),
	text("numeral", (*dice).price),
	text("answer", func(d *dice) string { return d.oneOf("true", "false") }),
	text("stamp", func(d *dice) string { return d.moment().Format(time.DateTime) }),
	text("dated", func(d *dice) string { return d.moment().Format(time.DateOnly) }),
	text("coded", func(d *dice) string { return base64.StdEncoding.EncodeToString([]byte(d.email())) }),
	text("hexed", func(d *dice) string { return fmt.Sprintf("%x", d.word()+d.word()) }),
	typed("tags", "[string]", "VARCHAR[]", (*dice).tags),
	typed("marks", "[int64]", "BIGINT[]", func(d *dice) string { return d.array(func() string { return d.number(0, 99) }) }),
	typed("items", "[{code: string, units: int64}]", "STRUCT(code VARCHAR, units BIGINT)[]", (*dice).items),
	typed("labels", `{"*": string}`, "MAP(VARCHAR, VARCHAR)", func(d *dice) string {
		return `{"bin":"b` + d.number(1, 99) + `","crop":"` + d.word() + `","mill":"` + d.word() + `"}`
	}),
	typed("doc", "json", "JSON", func(d *dice) string {
		return `{"crop":"` + d.word() + `","from":{"farm":"` + d.word() + `","mail":"` + d.email() + `"},"lot":` + d.number(1, 1e6) +
			`,"parts":` + d.items() + `,"uses":` + d.tags() + "}"
	}),
}

// flat are the columns of the topic that pipelines read.
var flat = columnsIn("id ts shop buyer token qty score price weight ratio paid word")

var identifier = regexp.MustCompile(`\w+`)

// columnsIn returns the columns that a text names, or else one, so that a row is not empty.
func columnsIn(text string) []column {
	words := identifier.FindAllString(text, -1)
	named := slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return !slices.Contains(words, c.name) })
	if len(named) == 0 {
		return columns[:1]
	}
	return named
}

// constantColumn returns the column that has a literal of an expression in every row.
func constantColumn(literal string) column {
	c := typed(givenColumn, "int64", "BIGINT", func(*dice) string { return literal })
	if unquoted, err := strconv.Unquote(literal); err == nil {
		return text(givenColumn, func(*dice) string { return unquoted })
	}
	if strings.Contains(literal, ".") {
		c.millrace, c.duck = "float64", "DOUBLE"
	}
	return c
}

func (c column) nested() bool { return strings.ContainsAny(c.millrace[:1], "[{") }

// at returns the column's value in a row.
func (c column) at(row int, d *dice) string {
	var salt uint64
	for _, letter := range []byte(c.name) {
		salt = salt*131 + uint64(letter)
	}
	d.Seed(salt, uint64(row)*0x9e3779b97f4a7c15)
	return c.value(row, d)
}

// join describes each column, with commas in between.
func join(columns []column, describe func(column) string) string {
	parts := make([]string, len(columns))
	for i, c := range columns {
		parts[i] = describe(c)
	}
	return strings.Join(parts, ", ")
}

func schemaOf(columns []column) string {
	return "{" + join(columns, func(c column) string { return c.name + ": " + c.millrace }) + "}"
}

// appendJSON appends a row as an object.
func appendJSON(line []byte, columns []column, row int) []byte {
	var d dice
	before := byte('{')
	for _, c := range columns {
		line = append(append(append(line, before, '"'), c.name...), '"', ':')
		before = ','
		value := c.at(row, &d)
		if value != "" && (c.duck == "VARCHAR" || c.duck == "TIMESTAMP" || c.duck == "DATE") {
			line = strconv.AppendQuote(line, value)
		} else {
			line = append(line, cmp.Or(value, "null")...)
		}
	}
	return append(line, '}')
}

// writeEvents writes a file of JSON Lines, or of CSV with a header.
func writeEvents(path, format string, columns []column, rows int) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file) // keeps its first error for Flush
	if format == "csv" {
		writeCSV(out, columns, rows)
	} else {
		for row := range rows {
			_, _ = out.Write(append(appendJSON(out.AvailableBuffer(), columns, row), '\n'))
		}
	}
	return errors.Join(out.Flush(), file.Close())
}

func writeCSV(out *bufio.Writer, columns []column, rows int) {
	var d dice
	table, fields := csv.NewWriter(out), make([]string, len(columns))
	for row := -1; row < rows; row++ {
		for i, c := range columns {
			fields[i] = c.name
			if row >= 0 {
				fields[i] = c.at(row, &d)
			}
		}
		_ = table.Write(fields)
	}
	table.Flush()
}
