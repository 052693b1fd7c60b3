package query

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

var (
	notInNames   = regexp.MustCompile(`[^a-zA-Z0-9_]`)
	labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
)

// gauges is a table as Prometheus sees it: a gauge for each column of numbers or bools, with the key as its labels.
//
// It is also the codec.Encoder for the rows of a scrape. JSON would not do, since it cannot express NaN.
type gauges struct {
	names, labels []string
	values, keys  []int // the indexes in Table.Columns of the gauges, and of the labels
}

// gaugesOf returns a table's gauges, or why it has none.
func gaugesOf(pipeline string, t *table) (*gauges, error) {
	refuse := func(format string, args ...any) (*gauges, error) {
		return nil, errorf(ErrNoMetrics, t.Name, "%s cannot be scraped: %s", t.Name, fmt.Sprintf(format, args...))
	}
	switch key := strings.Join(t.key, ", "); {
	case t.windows && t.store.Table == nil && key != "":
		return refuse("a key can have several windows; add `latest: {from: %s, table: {key: [%s]}}` with a sink, and scrape that for the last closed window", t.edge, key)
	case t.windows:
		return refuse("a key can have several windows; add `latest: {from: %s, aggregate: {by: [%s], compute: {x: 'max_by(x, window_start)'}}}` "+
			"for a column x, with a sink, and scrape that for the newest window", t.edge, key)
	case !t.unique:
		return refuse("a key can have several rows; scrape an aggregate of them")
	}
	g := &gauges{}
	for i, at := range t.shown {
		c := t.schema.Columns[at]
		name := metricName(pipeline + "_" + t.Name + "_" + c.Name)
		names := &g.names
		places := &g.values
		if slices.Contains(t.key, c.Name) {
			name = metricName(c.Name)
			names = &g.labels
			places = &g.keys
		} else if !slices.Contains([]columnar.Kind{columnar.Bool, columnar.Int64, columnar.Float64, columnar.Decimal}, c.Type.Kind) {
			continue
		}
		if other := slices.Index(*names, name); other >= 0 {
			return refuse("its columns %q and %q would both be called %s; rename one", t.Columns[(*places)[other]].Name, c.Name, name)
		}
		*names, *places = append(*names, name), append(*places, i)
	}
	if len(g.names) == 0 {
		return refuse("outside its key it has no column of numbers or bools that a sink reads")
	}
	return g, nil
}

// metricName returns a valid name for a metric or label. Prometheus reserves the names that begin with two underscores.
func metricName(text string) string {
	name := notInNames.ReplaceAllString(strings.TrimRight(text, "()"), "_") // a query names a column count() or sum(x)
	if name == "" || name[0] <= '9' || name[0] == '_' {
		return "_" + strings.TrimLeft(name, "_")
	}
	return name
}

// Encode appends a line with the row's labels, and then a line for each gauge, which is empty for null.
func (g *gauges) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	separator := '{'
	for i, at := range g.keys {
		if text := valueText(b, at, int(row)); text != "" { // Prometheus treats an empty label as absent
			dst, separator = fmt.Appendf(dst, `%c%s="%s"`, separator, g.labels[i], labelEscaper.Replace(text)), ','
		}
	}
	if separator == ',' {
		dst = append(dst, '}')
	}
	for _, at := range g.values {
		switch text := valueText(b, at, int(row)); text {
		case "true":
			dst = append(dst, "\n1"...)
		case "false":
			dst = append(dst, "\n0"...)
		default:
			dst = append(append(dst, '\n'), text...)
		}
	}
	return dst, nil
}

// Header implements codec.Encoder.
func (*gauges) Header() []byte { return nil }

// valueText formats a value in the way that KeyValue.Text expects it, and returns "" for null.
func valueText(b *columnar.Batch, column, row int) string {
	values, t := b.Cols[column], b.Schema.Columns[column].Type
	if values.IsNull(row) {
		return ""
	}
	if text, ok := values.(*array.String); ok {
		return strings.ToValidUTF8(text.Value(row), "\uFFFD")
	}
	if floats, ok := values.(*array.Float64); ok {
		return strconv.FormatFloat(floats.Value(row), 'g', -1, 64)
	}
	text, err := codec.AppendJSON(nil, t, values, row)
	if err != nil { // a list with NaN, or a year beyond 9999
		return values.ValueStr(row)
	}
	return string(bytes.Trim(text, `"`))
}
