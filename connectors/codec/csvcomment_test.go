package codec

import (
	"strings"
	"testing"
)

// A web server that is reconfigured goes on in the same file with other fields.
func TestOtherFieldsAreAnErrorRow(t *testing.T) {
	d := csvOf(t, schemaOf(t, "a: string, b: string"), "comment=#", "delimiter= ")
	rows := frames(t, random(t), d, "#Fields: a b\n#Fields: b a\n", 100)
	if len(rows) != 1 || rows[0] != "2 #Fields: b a" {
		t.Fatalf("rows %q", rows)
	}
	if err := d.Decode([]byte("#Fields: b a")); err == nil || !strings.Contains(err.Error(), "columns change here") {
		t.Errorf("got %v", err)
	}
}
