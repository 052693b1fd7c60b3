package question

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// inputOptions has the format that each value of the parameter input-option implies, if any.
var inputOptions = map[string]string{
	"comment": "csv", "decimal": "csv", "extra_field": "csv", "missing_columns": "csv", "null_padding": "csv", "nulls": "csv", "quotes": "csv",
	"encoding": "", "time_format": "", "totals": "",
}

// parseInput returns the format and the options that replace a guess.
func (q Query) parseInput() (format string, options map[string]string, _ error) {
	options = map[string]string{}
	if q.InputFormat != "" && !slices.Contains([]string{"csv", "json", "lines"}, q.InputFormat) {
		return "", nil, Invalid("input-format", "%q is not csv, json or lines", q.InputFormat)
	}
	if q.Header != "" {
		if q.Header != "true" && q.Header != "false" {
			return "", nil, Invalid("header", "%q is neither true nor false", q.Header)
		}
		format, options["header"] = "csv", q.Header
	}
	if delimiter := strings.ReplaceAll(q.Delimiter, `\t`, "\t"); delimiter != "" {
		if len(delimiter) > 1 || strings.ContainsAny(delimiter, "\"\r\n") {
			return "", nil, Invalid("delimiter", `%q is not one ASCII character, or \t for a tab`, q.Delimiter)
		}
		format, options["delimiter"] = "csv", delimiter
	}
	for _, text := range q.InputOptions {
		name, value, _ := strings.Cut(text, "=")
		implied, known := inputOptions[name]
		switch {
		case !known || value == "":
			return "", nil, Invalid("input-option", "%q is not NAME=VALUE with one of %s", text, strings.Join(slices.Sorted(maps.Keys(inputOptions)), ", "))
		case name == "totals" && value != "true" && value != "false":
			return "", nil, Invalid("input-option", "totals is %q, which is neither true nor false", value)
		case options[name] != "":
			return "", nil, Invalid("input-option", "%s is given twice, but takes one value", name)
		}
		format, options[name] = cmp.Or(format, implied), value
	}
	if format != "" && cmp.Or(q.InputFormat, format) != format {
		return "", nil, Invalid("input-format", "it is %s, but the query also sets options of %s; remove one or the other", q.InputFormat, format)
	}
	return cmp.Or(q.InputFormat, format), options, nil
}
