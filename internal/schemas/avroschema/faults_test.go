package avroschema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func parseQuoted(t *testing.T, text string, imports map[string]string) *Schema {
	t.Helper()
	s, err := Parse(strings.ReplaceAll(text, "'", `"`), imports)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	return s
}

// The registry took schemas that no Java consumer could parse.
func TestFaults(t *testing.T) {
	field := func(def string) string { return "{'type':'record','name':'R','fields':[{" + def + "}]}" }
	imports := map[string]string{"old": `{"type":"enum","name":"Old","symbols":["in stock"]}`}
	for text, want := range map[string]string{
		"{'type':'record','name':'R','namespace':'my-shop','fields':[]}": `namespace "my-shop"`,
		"{'type':'fixed','name':'a..B','size':1}":                        `namespace "a."`,
		"{'type':'fixed','name':'1st','size':1}":                         `name "1st"`,
		"{'type':'fixed','name':'F','size':1,'aliases':'G'}":             "aliases of F",
		"{'type':'enum','name':'E','symbols':['in stock']}":              `symbol "in stock"`,
		"{'type':'enum','name':'E','symbols':['A'],'default':'Z'}":       `default "Z"`,
		field("'name':'order-id','type':'int'"):                          `field "order-id" of R`,
		field("'name':'a','type':'string','default':null"):               "default is null",
		field("'name':'a','type':'int','default':2147483648"):            "no value of its type",
		field("'name':'a','type':['null','int'],'default':'null'"):       "no value of its type",
		field("'name':'a','type':'int','order':'up'"):                    "its order",
		field("'name':'a','type':'int','aliases':[1]"):                   "its aliases",

		"['null',{'type':'array','items':" + field("'name':'$','type':'int'") + "}]": `field "$"`,

		field("'name':'größe','type':['null','int'],'default':1,'aliases':['any-name'],'order':'IGNORE'"): "",
		field("'name':'a','type':'double','default':'1.5'"):                                               "",
		field("'name':'a','type':{'type':'fixed','name':'F','size':2},'default':''"):                      "",
		field("'name':'a','type':'Old'"):                                                                  "",
	} {
		got := parseQuoted(t, text, imports).Faults()
		if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// A version in microseconds counted as compatible with one in milliseconds, whose readers got the year 57971.
func TestATimeKeepsItsUnit(t *testing.T) {
	for _, c := range []struct {
		writer, reader string
		compatible     bool
	}{
		{"'long','logicalType':'timestamp-millis'", "'long','logicalType':'timestamp-micros'", false},
		{"'int','logicalType':'date'", "'long','logicalType':'timestamp-micros'", false},
		{"'int','logicalType':'time-millis'", "'long','logicalType':'time-micros'", false},
		{"'long'", "'long','logicalType':'timestamp-millis'", true},
		{"'long','connect.name':'io.debezium.time.Timestamp'", "'long','connect.name':'io.debezium.time.MicroTimestamp'", true},
	} {
		got := parseQuoted(t, "{'type':"+c.reader+"}", nil).CanRead(parseQuoted(t, "{'type':"+c.writer+"}", nil))
		if (got == nil) != c.compatible {
			t.Errorf("%v: %q", c, got)
		}
	}
}

func TestALongNamespaceIsNotCopiedWithoutEnd(t *testing.T) {
	text := `{"type":"fixed","name":"F","size":1,"namespace":"` + strings.Repeat("n", 1<<19) + `","aliases":[` + strings.Repeat(`"a",`, 1<<17) + `"a"]}`
	if _, err := Parse(text, nil); err != errNames {
		t.Errorf("got %v", err)
	}
}

func TestComparingUnionsIsBounded(t *testing.T) {
	testseed.Slow(t)
	union := "['null'"
	for i := range 8000 {
		union += fmt.Sprintf(",{'type':'fixed','name':'F%d','size':1}", i)
	}
	s := parseQuoted(t, union+"]", nil)
	if got := fmt.Sprint(s.CanRead(s)); !strings.Contains(got, "too complex") {
		t.Errorf("got %s", got)
	}
}
