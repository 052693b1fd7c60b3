package statuslog

import (
	"strings"
	"testing"
)

func TestBuildsDiffer(t *testing.T) {
	id, code := "Go\x00\x00"+strings.Repeat("aaaaaaaaaaaaaaaaaaaa/", 3), strings.Repeat(".", 2*headBytes)
	seen := map[string]bool{}
	for i, program := range []string{id + "bbbbbbbbbbbbbbbbbbbb" + code, id + "cccccccccccccccccccc" + code, code + "b", code + "c"} {
		r := strings.NewReader(program)
		hash, err := hashProgram(r)
		if err != nil || seen[hash] || (r.Len() > 0) != strings.HasPrefix(program, id) {
			t.Errorf("program %d: hash %q, with %d bytes unread: %v", i, hash, r.Len(), err)
		}
		seen[hash] = true
	}
	if Build() == "" {
		t.Error("this program has no build")
	}
}
