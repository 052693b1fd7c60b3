package dsl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/text/bom"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// ExpectedRows describes an edit to a test's expected rows. Other rows are left unchanged.
type ExpectedRows struct {
	Old *Rows
	New *columnar.Batch
	// Replace maps rows of Old to rows of New. Remove lists rows of Old, and Add rows of New.
	Replace     map[int]int
	Remove, Add []int
}

// UpdateTests applies changes to a pipeline file's text, preserving comments and other formatting.
func UpdateTests(text []byte, changes []ExpectedRows) ([]byte, error) {
	if !utf8.Valid(text) || bytes.HasPrefix(text, []byte(bom.Mark)) {
		return nil, fmt.Errorf("only a file in UTF-8 without a byte order mark can be updated")
	}
	u := &updater{text: string(text), lines: []int{0}}
	for i := range text {
		if text[i] == '\n' {
			u.lines = append(u.lines, i+1)
		}
	}
	for i := range changes {
		if err := u.change(&changes[i]); err != nil {
			return nil, err
		}
	}
	return []byte(u.edited(0, len(u.text))), nil
}

// updater collects edits of a text.
type updater struct {
	text  string
	lines []int // byte offset of each line
	edits []edit
}

// edit replaces bytes [from, end) with text.
type edit struct {
	from, end int
	text      string
}

// offset converts a position, whose column counts runes, to a byte offset.
func (u *updater) offset(p spec.Pos) int {
	at := u.lines[p.Line-1]
	for range p.Col - 1 {
		_, n := utf8.DecodeRuneInString(u.text[at:])
		at += n
	}
	return at
}

// checkOwn returns an error if the expected rows have a part that a $use has brought in. Other tests may share it.
func (c *ExpectedRows) checkOwn() error {
	places := []spec.Pos{c.Old.Pos}
	for _, row := range c.Old.Each {
		places = append(append(places, row.Pos), row.Values...)
		for _, m := range row.inline {
			places = append(places, m.value.pos)
		}
	}
	if i := slices.IndexFunc(places, func(p spec.Pos) bool { return p.UsedAt != nil }); i >= 0 {
		return fmt.Errorf("%s: cannot update rows that come from the $use at %s; edit them by hand", places[i], places[i].UsedAt)
	}
	return nil
}

func (u *updater) change(c *ExpectedRows) error {
	if err := c.checkOwn(); err != nil {
		return err
	}
	for e, row := range c.Replace {
		if err := u.values(c, e, row); err != nil {
			return err
		}
	}
	if len(c.Remove)+len(c.Add) == 0 {
		return nil
	}
	columns := c.columns()
	var added []string
	for _, row := range c.Add {
		added = append(added, rowText(c.New, row, columns))
	}
	begin := u.offset(c.Old.Pos)
	if begin < len(u.text) && u.text[begin] == '-' {
		return u.block(c, added)
	}
	return u.flow(c, begin, added)
}

// values replaces those values of an expected row that differ.
func (u *updater) values(c *ExpectedRows, e, row int) error {
	expected := c.Old.Each[e]
	inFlow := u.text[u.offset(expected.Pos)] == '{'
	done := map[spec.Pos]bool{} // the members of a null object share its position
	for i, col := range expected.Named {
		if slices.ContainsFunc(expected.inline, func(m inlineMember) bool { return m.column == col }) {
			continue
		}
		now, at := valueText(c.New, row, col), expected.Values[i]
		if now == valueText(c.Old.Batch, e, col) || done[at] {
			continue
		}
		if object, ok := expected.nullObjects[at]; ok {
			now, done[at] = entriesText(c.New.Schema, c.New.Cols, row, objectEntries(c.New.Schema.Entries(), object)), true
		}
		if err := u.replace(at, inFlow, now); err != nil {
			return err
		}
	}
	for _, m := range expected.inline {
		now := memberText(valueText(c.New, row, m.column), m.key)
		if now == memberText(valueText(c.Old.Batch, e, m.column), m.key) {
			continue
		}
		if err := u.replace(m.value.pos, inFlow, now); err != nil {
			return err
		}
	}
	return nil
}

// replace replaces the value at a position.
func (u *updater) replace(at spec.Pos, inFlow bool, now string) error {
	from := u.offset(at)
	end, err := u.end(from, inFlow)
	if err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	u.edits = append(u.edits, edit{from, end, now})
	return nil
}

// columns returns the columns that the expected rows set, in order of appearance, or all if
// there are no rows.
func (c *ExpectedRows) columns() []int {
	var columns []int
	for _, row := range c.Old.Each {
		for _, col := range row.Named {
			if !slices.Contains(columns, col) {
				columns = append(columns, col)
			}
		}
	}
	for i := range c.New.Schema.Columns {
		if len(c.Old.Each) == 0 {
			columns = append(columns, i)
		}
	}
	return columns
}

// maxLineWidth is the line length above which each row gets its own line.
const maxLineWidth = 120

// flow adds and removes rows in a flow-style or missing list.
func (u *updater) flow(c *ExpectedRows, begin int, added []string) error {
	end, err := begin, error(nil)
	if begin < len(u.text) && u.text[begin] == '[' {
		if end, err = u.end(begin, true); err != nil {
			return fmt.Errorf("%s: %w", c.Old.Pos, err)
		}
	}
	var rows []string
	for e, row := range c.Old.Each {
		if slices.Contains(c.Remove, e) {
			continue
		}
		from := u.offset(row.Pos)
		to, err := u.end(from, true)
		if err != nil {
			return fmt.Errorf("%s: %w", row.Pos, err)
		}
		rows = append(rows, u.edited(from, to))
	}
	rows = append(rows, added...)
	line := u.lines[c.Old.Pos.Line-1]
	between := ", "
	if strings.Contains(u.text[begin:end], "\n") || begin-line+len(strings.Join(rows, ", ")) > maxLineWidth {
		between = ",\n" + strings.Repeat(" ", utf8.RuneCountInString(u.text[line:begin])+1)
	}
	now := "[" + strings.Join(rows, between) + "]"
	if end == begin && begin > 0 && u.text[begin-1] == ':' {
		now = " " + now
	}
	u.edits = append(u.edits, edit{begin, end, now})
	return nil
}

// edited returns text[from:end] with its pending edits applied, and removes them from the list.
func (u *updater) edited(from, end int) string {
	var within []edit
	u.edits = slices.DeleteFunc(u.edits, func(e edit) bool {
		if e.from < from || e.end > end {
			return false
		}
		within = append(within, e)
		return true
	})
	slices.SortStableFunc(within, func(a, b edit) int { return a.from - b.from })
	var out strings.Builder
	for _, e := range within {
		out.WriteString(u.text[from:e.from] + e.text)
		from = e.end
	}
	return out.String() + u.text[from:end]
}

// block adds and removes rows in a block-style list.
func (u *updater) block(c *ExpectedRows, added []string) error {
	first := c.Old.Pos.Line - 1
	indent := u.text[u.lines[first]:u.offset(c.Old.Pos)]
	if strings.TrimSpace(indent) != "" {
		return fmt.Errorf("%s: cannot update rows that begin on the same line as their key", c.Old.Pos)
	}
	ends := make([]int, len(c.Old.Each)) // the line after each row
	for e := range ends {
		line := c.Old.Each[e].Pos.Line
		for next := line; next < len(u.lines) && u.within(next, indent); next++ {
			if strings.TrimSpace(u.line(next)) != "" {
				line = next + 1
			}
		}
		ends[e] = line
	}
	for _, e := range c.Remove {
		u.edits = append(u.edits, edit{u.lines[c.Old.Each[e].Pos.Line-1], u.start(ends[e]), ""})
	}
	if len(added) == 0 && len(c.Remove) == len(c.Old.Each) {
		added = []string{"[]"}
	} else {
		for i := range added {
			added[i] = "- " + added[i]
		}
	}
	at := u.start(ends[len(ends)-1])
	lines := ""
	for _, row := range added {
		lines += indent + row + "\n"
	}
	if at > 0 && u.text[at-1] != '\n' {
		lines = "\n" + strings.TrimSuffix(lines, "\n")
	}
	u.edits = append(u.edits, edit{at, at, lines})
	return nil
}

// within reports whether a line belongs to the list item above it.
func (u *updater) within(line int, indent string) bool {
	text := u.line(line)
	return strings.TrimSpace(text) == "" || strings.HasPrefix(text, indent+" ")
}

func (u *updater) line(i int) string { return u.text[u.lines[i]:u.start(i+1)] }

// start returns a line's byte offset, or the text's length past the last line.
func (u *updater) start(line int) int {
	if line < len(u.lines) {
		return u.lines[line]
	}
	return len(u.text)
}

// end returns the end offset of the value that starts at from.
func (u *updater) end(from int, inFlow bool) (int, error) {
	if from == len(u.text) {
		return from, nil
	}
	switch first := u.text[from]; first {
	case '[', '{':
		return u.collection(from)
	case '"', '\'':
		return u.quoted(from)
	case '*', '&', '|', '>', '!':
		return 0, fmt.Errorf("%q begins a value that cannot be updated", first)
	}
	end := from
	for end < len(u.text) && u.text[end] != '\n' && !(inFlow && strings.IndexByte(",]}", u.text[end]) >= 0) &&
		!(u.text[end] == '#' && end > 0 && u.text[end-1] == ' ') {
		end++
	}
	return from + len(strings.TrimRight(u.text[from:end], " \t\r")), nil
}

// quoted returns the end offset of a quoted string.
func (u *updater) quoted(from int) (int, error) {
	quote := u.text[from]
	for i := from + 1; i < len(u.text); i++ {
		switch {
		case quote == '"' && u.text[i] == '\\', quote == '\'' && strings.HasPrefix(u.text[i:], "''"):
			i++
		case u.text[i] == quote:
			return i + 1, nil
		}
	}
	return 0, fmt.Errorf("a quote is not closed")
}

// collection returns the end offset of a flow-style list or mapping.
func (u *updater) collection(from int) (int, error) {
	depth := 0
	for i := from; i < len(u.text); i++ {
		switch c := u.text[i]; c {
		case '[', '{':
			depth++
		case ']', '}':
			if depth--; depth == 0 {
				return i + 1, nil
			}
		case '"', '\'':
			if !strings.ContainsRune("[{,: \n", rune(u.text[i-1])) {
				continue // within a word
			}
			end, err := u.quoted(i)
			if err != nil {
				return 0, err
			}
			i = end - 1
		case '#':
			if u.text[i-1] == ' ' || u.text[i-1] == '\n' {
				for i+1 < len(u.text) && u.text[i+1] != '\n' {
					i++
				}
			}
		}
	}
	return 0, fmt.Errorf("a bracket is not closed")
}

// rowText formats a row as a flow-style mapping.
func rowText(b *columnar.Batch, row int, columns []int) string {
	var parts []string
	for _, col := range columns {
		if b.Schema.Columns[col].Name == connectors.ChangeColumn && valueText(b, row, col) == connectors.ChangeSet {
			continue // the default
		}
		parts = append(parts, plainText(b.Schema.Columns[col].Name)+": "+valueText(b, row, col))
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// entriesText formats an object as a flow-style mapping.
func entriesText(schema *columnar.Schema, cols []arrow.Array, row int, entries []columnar.Entry) string {
	parts := make([]string, len(entries))
	for i, e := range entries {
		parts[i] = plainText(e.Name) + ": "
		if e.Column < 0 {
			parts[i] += entriesText(schema, cols, row, e.Entries)
		} else {
			parts[i] += cellText(schema.Columns[e.Column].Type, cols[e.Column], row)
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// objectEntries returns the members of the named object among entries.
func objectEntries(entries []columnar.Entry, name string) []columnar.Entry {
	for _, e := range entries {
		if e.Name == name {
			return e.Entries
		}
		if rest, ok := strings.CutPrefix(name, e.Name+"."); ok && e.Column < 0 {
			return objectEntries(e.Entries, rest)
		}
	}
	return nil
}

// valueText formats a value for a test.
func valueText(b *columnar.Batch, row, col int) string {
	return cellText(b.Schema.Columns[col].Type, b.Cols[col], row)
}

// notJSONText formats a value that JSON cannot hold: NaN, an infinity, or a list with one.
func notJSONText(typ columnar.Type, values arrow.Array, row int) string {
	lists, ok := values.(*array.List)
	if !ok {
		return strings.NewReplacer("+Inf", "Infinity", "-Inf", "-Infinity").Replace(values.ValueStr(row))
	}
	var parts []string
	elems := columnar.Elements(lists)
	for i, end := lists.ValueOffsets(row); i < end; i++ {
		if typ.Map != nil {
			parts = append(parts, cellText(typ.Elem.Columns[0].Type, elems[0], int(i))+": "+elementText(typ.Map, elems[1:], int(i)))
		} else {
			parts = append(parts, elementText(typ.Elem, elems, int(i)))
		}
	}
	if typ.Map != nil {
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

func elementText(elem *columnar.Schema, columns []arrow.Array, i int) string {
	if elem.Plain() {
		return cellText(elem.Columns[0].Type, columns[0], i)
	}
	return entriesText(elem, columns, i, elem.Entries())
}

func cellText(typ columnar.Type, values arrow.Array, row int) string {
	value, err := codec.AppendJSON(nil, typ, values, row)
	if err != nil {
		return notJSONText(typ, values, row)
	}
	// Escape text that would be expanded as a variable.
	text := variableForm.ReplaceAllStringFunc(string(value), func(s string) string { return "${{" + strings.Trim(s, "${}") + "}}" })
	var s string
	if typ.Kind == columnar.String && json.Unmarshal([]byte(text), &s) == nil && text != "null" {
		return plainText(s)
	}
	return text
}

// plainWord matches strings that need no quotes, even in flow style.
var plainWord = regexp.MustCompile(`^[\pL\d_./][\pL\d_./@+-]*( [\pL\d_./@+-]+)*$`)

// plainText quotes s for YAML if necessary.
func plainText(s string) string {
	if plainWord.MatchString(s) && !strings.EqualFold(s, "null") {
		return s
	}
	var quoted bytes.Buffer
	e := json.NewEncoder(&quoted)
	e.SetEscapeHTML(false)
	_ = e.Encode(s)
	return strings.TrimSuffix(quoted.String(), "\n")
}
