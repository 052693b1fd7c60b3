package codec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/jsonscan"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// guessedOption is no Field, so a pipeline file cannot set it.
const guessedOption = "(guessed)"

// MarkGuessed tells a format that the types of some columns come from a sample, so that its decoders report
// what would otherwise be lost silently. CSV refuses a number with a leading zero in them. With all set, JSON
// warns of fields that have no column.
func MarkGuessed(cfg spec.Config, columns []string, all bool) {
	v := spec.Value{Bool: all}
	for _, name := range columns {
		v.Names = append(v.Names, spec.Value{Text: name})
	}
	if cfg.Values != nil {
		cfg.Values[guessedOption] = v
	}
}

// losesZero reports whether text is a code such as 007, in a column that was guessed to hold integers.
func (d *csvDecoder) losesZero(column int, text []byte) bool {
	c := &d.Schema.Columns[column]
	return c.Type.Kind == columnar.Int64 && '0' <= text[1] && text[1] <= '9' &&
		slices.ContainsFunc(d.guessed, func(v spec.Value) bool { return v.Text == c.Name })
}

// isWatchedEmptyRow reports whether a line fails with notation.ErrEmptyRow.
func (d *csvDecoder) isWatchedEmptyRow(line []byte) bool {
	for _, b := range line { // most rows end here, at their first letter or digit
		if b != d.delimiter && b != '"' && b != ' ' && b != '\t' {
			return false
		}
	}
	for p := 0; p <= len(line); {
		text, _, next, err := d.field(line, p)
		if err != nil || !blank(text) {
			return false
		}
		p = next
	}
	return d.watched[""].Has(notation.Missing)
}

// labelFields returns csvDecoder.labels for the present order of the fields.
func (d *csvDecoder) labelFields() (watched []bool) {
	if len(d.totals) == 0 {
		return nil
	}
	for _, column := range d.order {
		watched = append(watched, column != skipped && d.totals[d.Schema.Columns[column].Name])
	}
	return watched
}

// mayBeLabel spares numbers and dates a call of notation.IsTotal.
func mayBeLabel(text []byte) bool {
	return len(text) > 2 && (text[0]-'0' > 9 || text[len(text)-1]-'0' > 9)
}

// isMissingNumber reports whether text is NA or the like, among numbers that a guess keeps as written by the type json.
// If that notation is watched for, the query would rather guess again.
func (d *csvDecoder) isMissingNumber(column int, text []byte) bool {
	unseen := d.unseen[column]
	guessed := unseen != 0 && d.Schema.Columns[column].Type.Kind == columnar.JSON
	return guessed && !unseen.Has(notation.Missing) && notation.Of(text) == notation.Missing
}

// unseenError returns the error of a value whose notation is watched for. cause is nil if the value has decoded.
func unseenError(value []byte, cause error) error {
	if cause == nil {
		return fmt.Errorf("it has %s%s", quoted(value), notation.Unseen)
	}
	return fmt.Errorf("%w%s", cause, notation.Unseen)
}

// syntaxBeforeUnseen returns a document's syntax error in place of one about a notation. No guess can make it fit.
func syntaxBeforeUnseen(v []byte, cause error) error {
	if !strings.HasSuffix(cause.Error(), notation.Unseen) {
		return cause
	}
	end, err := jsonscan.SkipValue(v, jsonscan.SkipSpace(v, 0))
	if err != nil {
		return at(end, err)
	}
	return cmp.Or(onlySpace(v, end), cause)
}

// watch makes rows fail as notation.Watch describes.
func (d *jsonDecoder) watch(unseen map[string]notation.Set) {
	d.unseen = unseen
	if unseen != nil && !d.connect { // it may now have to enter objects that it has skipped
		d.objects, d.fields = nil, nil
		d.addObject("", 0, d.Schema.Entries())
	}
	for i := range d.fields {
		d.fields[i].unseen = unseen[d.fields[i].name]
	}
}

// watchesMembers reports whether an entry of an object is an object that must be searched for new members.
func (d *jsonDecoder) watchesMembers(parent string, e columnar.Entry) bool {
	return e.Column < 0 && d.unseen[strings.TrimPrefix(parent+"."+e.Name, ".")].Has(notation.Member)
}

// isUnseen reports whether the notation of a JSON value is watched for.
func (f *jsonField) isUnseen(value []byte) bool {
	return len(value) > 0 && f.unseen.Has(notation.OfJSON(value))
}

// isUnseenMember reports whether a member without a field is watched for. Debezium has no fields for unwanted columns.
func (d *jsonDecoder) isUnseenMember(o *jsonObject, name []byte) bool {
	_, known := d.unseen[string(name)]
	return len(name) > 0 && d.unseen[o.name].Has(notation.Member) && !(known && d.connect)
}

// maxUnsampled is how many fields a warning names.
const maxUnsampled = 5

// noteUnsampled remembers a member of o that has no column.
func (d *jsonDecoder) noteUnsampled(o *jsonObject, key []byte) {
	if name := strings.TrimPrefix(o.name+"."+string(key), "."); !slices.Contains(d.unsampled, name) {
		d.unsampled = append(d.unsampled, name)
	}
}

func (d *jsonDecoder) unsampledWarning() string {
	return fmt.Sprintf("the answer leaves out fields that the sample lacks, such as %s; add each with the parameter schema, as in '%s: json'",
		clipped(strings.Join(d.unsampled, ", "), 200), clipped(d.unsampled[0], 50))
}
