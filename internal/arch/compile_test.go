package arch

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
)

// One field of type *pebble.DB doubled the time to compile most packages (ADR 30).
func TestImportersDoNotCompilePebble(t *testing.T) {
	testseed.Long(t)
	const genericType = "github.com/cockroachdb/swiss.(*Map[" // in the names of its compiled methods
	for path, want := range map[string]bool{"statestore": true, "engine/internal/dataflow": false, "log/internal/meta/host": false} {
		archive, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", module+"/"+path).Output()
		if err != nil {
			t.Fatal(err)
		}
		code, err := os.ReadFile(strings.TrimSpace(string(archive)))
		if err != nil {
			t.Fatal(err)
		}
		if got := bytes.Contains(code, []byte(genericType)); got != want {
			t.Errorf("%s compiles Pebble's generic types: %v, want %v", path, got, want)
		}
	}
}
