package protoschema

import (
	"errors"
	"runtime"
	"strings"
	"testing"
)

// An option nested 200,000 deep was refused only after it had taken 9 s and 1.2 GB.
func TestLimitsHoldBeforeTheParserRuns(t *testing.T) {
	const n = 200_000
	for text, want := range map[string]error{
		"option (x) = " + strings.Repeat("{a:", n) + "1" + strings.Repeat("}", n) + ";": errNesting,
		"option (x) = {" + strings.Repeat("a<", n):                                      errNesting,
		"option (x) = {" + strings.Repeat(`a:"}" /*}*/ b:[{`, n):                        errNesting,
		"option (x) = {" + strings.Repeat("a{}", n) + "};":                              errBrackets,
		strings.Repeat("message M{", n):                                                 errNesting,
		"option " + strings.Repeat("(a).", n) + "a = 1;":                                errNameSize,
		"package " + strings.Repeat("a . ", n) + "a;":                                   errNameSize,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Parse(proto3+text, nil)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, want) || allocated > 8*uint64(len(text)) {
			t.Errorf("%.40s: %v after allocating %d bytes, want %v", text, err, allocated, want)
		}
	}
}

func TestBracketsInStringsAndCommentsDoNotCount(t *testing.T) {
	open := strings.Repeat("{.", 2000)
	parse(t, proto3+"// "+open+"\n/* "+open+` */ option java_package = "\"`+open+`" '`+open+"';", nil)
}
