package mqtt

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

// Mosquitto sent every message twice to a source with the filters j/+ and j/#.
func TestNoTopicMatchesTwoFilters(t *testing.T) {
	const refused = ""
	for given, want := range map[string]string{
		"j/+ j/#":                   "j/#",
		"j/# j j/a/b k":             "j/# k",
		"a a":                       "a",
		"+/# #":                     "#",
		"a/+ +/b +/+":               "+/+",
		"a/+ a a/+/c b/+":           "a/+ a a/+/c b/+",
		"# $SYS/# $SYS/a":           "# $SYS/#",
		"$share/g/a/+ $share/g/a/b": "$share/g/a/+",
		"$share/g/a b":              "$share/g/a b",
		"a/+ +/b":                   refused,
		"a/# +":                     refused,
		"a/+/# +/b":                 refused,
		"$share/g/a/# a/b":          refused,
		"$share/g/a $share/h/a":     refused,
	} {
		var topics spec.Value
		for text := range strings.FieldsSeq(given) {
			topics.Names = append(topics.Names, spec.Value{Text: text})
		}
		got, err := planFilters(topics)
		if strings.Join(got, " ") != want || want == refused && !strings.Contains(err.Error(), "twice") {
			t.Errorf("%s: got %q, %v; want %q", given, got, err, want)
		}
	}
}
