package translate

import "regexp"

// rewordings replaces the parts of messages that speak of generated code.
var rewordings = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`^(this fails for every row: )?(fromJSON|json|int|float|bool|decimal|string|len|from_base64|from_hex|add_months|truncate): `), "$1"},
	{regexp.MustCompile(`does not fit the layout ".*"$`), "does not fit the pattern"},
	{regexp.MustCompile(`Use parse_time$`), "Use to_timestamp(text, pattern)"},
	{regexp.MustCompile(`Use date\(parse_time\(s, layout\)\)$`), "Use to_date(text, pattern)"},
	{regexp.MustCompile(`name its unit in from_unix$`), "write to_timestamp(seconds)"},
	{regexp.MustCompile(`^(more than \d+ steps over the elements of arrays|the arrays would have more than \d+ elements in total)$`),
		"the group or array has too many values; use smaller ones, or a FILTER"},
}

// Reword returns the message of a failed expression in the terms of SQL.
func Reword(message string) string {
	for _, r := range rewordings {
		message = r.pattern.ReplaceAllString(message, r.with)
	}
	return message
}
