package infer

import (
	"encoding/csv"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/notation"
)

// maxTitles is the number of lines in which the CSV decoder looks for the header.
const maxTitles = 20

// dialect describes the first lines as a table with one delimiter.
type dialect struct {
	delimiter rune
	first     []string // the header, or else the first row
	header    bool
	extra     string // the option extra_field
	doubt     bool   // the extra field has values, so it could be at the other end
	padded    bool   // the option null_padding
	w3c       bool   // first is from the directive #Fields
	rows      int    // lines with as many fields as first
	others    int    // lines below the first of those that have another number
}

// sniff returns the dialect in which most lines have the same number of fields. The comma loses
// ties, because it also occurs in numbers and text.
func sniff(head []string) dialect {
	if d, ok := sniffW3C(head); ok {
		return d
	}
	delimiters := "\t;|,"
	if len(head) > 0 && quotedWords.MatchString(head[0]) {
		delimiters = " "
	}
	var best dialect
	for _, delimiter := range delimiters {
		if d := tabulate(head, delimiter, 2); d.rows > best.rows || d.rows == best.rows && d.header && len(d.first) > len(best.first) {
			best = d
		}
	}
	if single := tabulate(head, ',', 1); best.rows == 0 || best.others > best.rows && len(single.first) == 1 && !best.padded {
		return single
	}
	return best
}

// indexedNumbers matches the header that R or pandas writes for columns whose names are numbers.
var indexedNumbers = regexp.MustCompile(`^""[,;\t]"|^[,;\t]0(\s*$|[,;\t]1\b)`)

// quotedWords matches the header of R's write.table, which separates fields with a space.
var quotedWords = regexp.MustCompile(`^"[^"]*"( "[^"]*")+\s*$`)

// sniffW3C recognizes the W3C extended log format, as IIS and CloudFront write it.
func sniffW3C(head []string) (d dialect, ok bool) {
	d = dialect{delimiter: ' ', header: true, w3c: true}
	for _, line := range head {
		if names, ok := strings.CutPrefix(line, "#Fields:"); ok {
			d.first = strings.Fields(names)
		} else if line[0] != '#' {
			if strings.Contains(line, "\t") {
				d.delimiter = '\t'
			}
			break
		}
	}
	return d, len(d.first) > 0
}

// tabulate finds the most common number of fields, from minWidth up, and the header.
func tabulate(head []string, delimiter rune, minWidth int) dialect {
	records := split(head, delimiter)
	byWidth, width := map[int][][]string{}, 0
	for _, r := range records {
		byWidth[len(r)] = append(byWidth[len(r)], r)
		if len(r) >= minWidth && len(byWidth[len(r)]) > len(byWidth[width]) {
			width = len(r)
		}
	}
	d := dialect{delimiter: delimiter, rows: len(byWidth[width])}
	if d.rows == 0 {
		return d
	}
	titles := slices.IndexFunc(records, func(r []string) bool { return len(r) == width })
	d.others = len(records) - d.rows
	if titles < maxTitles && titles <= d.rows {
		d.others -= titles
	}
	d.first, d.header = findHeader(byWidth[width][:min(d.rows, maxTitles)])
	d.header = d.header && !fitsColumns(d.first, byWidth[width][1:]) || labelsColumns(d.first, byWidth[width][1:])
	d.header = d.header || hasIndex(d.first, byWidth[width][1:]) && indexedNumbers.MatchString(head[0])
	// Among rows of text any line looks like names. Then the top one has them, unless it reads like a title.
	allText := d.rows > 1 && count(byWidth[width], isHeader) == d.rows
	doubtful := !d.header || allText && titles == 1 && !strings.Contains(head[0], string(delimiter)+" ")
	if doubtful && titles > 0 && width > 2 {
		d.findShortHeader(records[titles-1], byWidth[width], head)
	}
	d.padded = d.header && titles == 0 && d.rows > 1 && len(byWidth[1]) > d.rows
	if d.extra == "" {
		d.findLongHeader(records, titles, doubtful)
	}
	return d
}

// findLongHeader looks for the header of rows that mostly omit their last fields. The first of those is records[start].
// doubtful means that it need not be a header itself.
func (d *dialect) findLongHeader(records [][]string, start int, doubtful bool) {
	for i, r := range records[:min(start, maxTitles)] {
		if len(r) <= len(d.first) || filled(r) < len(r) || !isHeader(r) || strings.HasPrefix(r[0], "#") {
			continue
		}
		below := records[i+1:]
		if !doubtful && !slices.ContainsFunc(records[start:], func(row []string) bool { return len(row) == len(r) }) {
			continue // a title with delimiters
		}
		d.others = count(below, func(row []string) bool { return len(row) > len(r) || len(row) < min(len(d.first), 2) })
		d.first, d.header = r, true
		d.padded = true
		return
	}
}

// findShortHeader takes the line above the rows as their header if it lacks just one name: that of
// R's row names, which are all different, or else that of the last field.
func (d *dialect) findShortHeader(above []string, rows [][]string, head []string) {
	if len(above) != len(rows[0])-1 || filled(above) < len(above) || !isHeader(above) {
		return
	}
	d.first, d.header = above, true
	d.extra = "last"
	d.doubt = slices.ContainsFunc(rows, func(r []string) bool { return r[len(above)] != "" })
	quoted := !slices.ContainsFunc(head, func(line string) bool { return line[0] != '"' }) && !dateLike.MatchString(rows[0][0])
	matrix := !valueLike.MatchString(rows[0][0]) && count(rows[0], valueLike.MatchString) == len(above) && d.delimiter == '\t'
	if d.doubt && beginDifferently(rows) && (quoted || matrix) {
		d.extra = "first"
	}
}

// fitsColumns reports whether a line that looks like names is a row all the same. Above each column of numbers, times
// or booleans it then has a null such as NA, or a value of that kind, such as 1e3 or TRUE.
func fitsColumns(first []string, rows [][]string) (fits bool) {
	for i, field := range first {
		kinds := map[fieldKind]int{}
		for _, r := range rows {
			kinds[kindOfField(r[i])]++
		}
		usual := numberOrTime
		if kinds[booleanWord] > kinds[usual] {
			usual = booleanWord
		}
		if field == "" || kinds[usual] <= kinds[otherText] {
			continue
		}
		if kind := kindOfField(field); kind != usual && kind != noValue {
			return false
		}
		fits = true
	}
	return fits
}

// fieldKind is what a field looks like, before the columns have types.
type fieldKind int

const (
	otherText fieldKind = iota
	noValue
	booleanWord
	numberOrTime
)

func kindOfField(field string) fieldKind {
	switch written := notation.Of([]byte(field)); {
	case written.Within(notation.Missing):
		return noValue
	case written.Has(notation.Boolean | notation.Words):
		return booleanWord
	case written.Has(notation.Exponent), valueLike.MatchString(field):
		return numberOrTime
	}
	return otherText
}

// labelsColumns reports whether a line with values has names all the same, as in a pivot table: dates or years above
// other numbers, a word above values, or the statuses of HTTP.
func labelsColumns(first []string, rows [][]string) bool {
	for i, name := range first {
		below := func(like *regexp.Regexp) int {
			return count(rows, func(r []string) bool { return like.MatchString(r[i]) })
		}
		switch values := below(valueLike); {
		case values == 0:
		case dateLike.MatchString(name) && below(dateLike) == 0,
			yearLike.MatchString(name) && 2*below(yearLike) < values && namesYears(first),
			kindOfField(name) == otherText && !amount.MatchString(name) && word.MatchString(name) && values == len(rows):
			return true
		}
	}
	codes := slices.DeleteFunc(slices.Clone(first), func(f string) bool { return !valueLike.MatchString(f) })
	return slices.Contains(codes, "200") && slices.Contains(codes, "404") && slices.IsSorted(codes)
}

// split cuts lines into trimmed fields.
func split(lines []string, delimiter rune) [][]string {
	r := csv.NewReader(strings.NewReader(strings.Join(lines, "\n")))
	r.Comma = delimiter
	r.LazyQuotes = true
	r.FieldsPerRecord = -1
	r.TrimLeadingSpace = delimiter > ' '
	records, _ := r.ReadAll() // with these settings no text is an error
	for _, fields := range records {
		for i, f := range fields {
			fields[i] = strings.Trim(f, " \t\u00a0\ufeff")
		}
	}
	return records
}

var (
	valueLike = regexp.MustCompile(`^[-+(]?[\d.,' ]*\d\)?$|^\d+[-/.]\d+[-/.]\d+|\d\d:\d\d:\d\d|^(true|false)$`)
	dateLike  = regexp.MustCompile(`^(\d{4}[-/.]\d\d?[-/.]\d\d?|\d\d?[-/.]\d\d?[-/.]\d{2,4})([T ]|$)`)
	yearLike  = regexp.MustCompile(`^(19|20)\d\d$`)
)

// findHeader returns the first record that is no title, and whether it holds names. Spreadsheets
// pad a title with empty fields.
func findHeader(records [][]string) (first []string, header bool) {
	most := 0
	for _, r := range records {
		most = max(most, filled(r))
	}
	full := records[slices.IndexFunc(records, func(r []string) bool { return filled(r) == most })]
	if isHeader(full) && (count(records, isHeader) < len(records) || !hasIndex(records[0], records[1:])) {
		return full, true
	}
	for _, r := range records {
		if 2*filled(r) > most || filled(r) > 0 && filled(r[:most-filled(r)]) == 0 { // an index has no names
			return r, isHeader(r)
		}
	}
	return full, false
}

// hasIndex reports whether a line names all columns except the first, whose values all differ, as pandas and R write it.
func hasIndex(first []string, rows [][]string) bool {
	return first[0] == "" && filled(first) == len(first)-1 && len(rows) > 1 && beginDifferently(append([][]string{first}, rows...))
}

func beginDifferently(rows [][]string) bool {
	firsts := map[string]bool{}
	for _, r := range rows {
		firsts[r[0]] = true
	}
	return len(firsts) == len(rows)
}

func filled(fields []string) int { return count(fields, func(f string) bool { return f != "" }) }

// isHeader reports whether no field looks like a value. Several years are names, as in a pivot table.
func isHeader(fields []string) bool {
	values := count(fields, valueLike.MatchString)
	return values == 0 || values > 1 && namesYears(fields)
}

// namesYears reports whether all fields that look like values are years.
func namesYears(fields []string) bool {
	return count(fields, valueLike.MatchString) == count(fields, yearLike.MatchString)
}

// MayBeHeader reports whether text is a single line that could name the columns of CSV, which only a row would show.
func MayBeHeader(text string) bool {
	text = strings.TrimSpace(text)
	if text == "" || strings.Contains(text, "\n") || jsonStart.MatchString(text) {
		return false
	}
	d := sniff([]string{text, text})
	return d.header && d.convincing()
}

// convincing reports whether text is a table although its name does not say so. Logs and prose
// have commas too, and stack traces are indented with tabs.
func (d dialect) convincing() bool {
	if d.w3c {
		return true
	}
	if filled(d.first) < 2 || d.rows < 4*d.others || logLine.MatchString(strings.Join(d.first, string(d.delimiter))) {
		return false
	}
	phrases := count(d.first, func(f string) bool { return strings.Count(f, " ") > 3 })
	if d.header {
		return d.rows > 1 && 2*phrases < len(d.first)
	}
	return 2*phrases < len(d.first) && strings.Count(d.first[0], " ") <= 3
}

// logLine matches logfmt, and a time before a word, also with the comma of Log4j and Python.
var logLine = regexp.MustCompile(`^\w+=|^[^,;|\t]*:\d\d(,\d{3}[ \]]|[.\dZ\]]* \[?\pL{4})`)
