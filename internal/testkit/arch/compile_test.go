package arch

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// One field of type *pebble.DB doubled the time to compile most packages (ADR 30).
func TestImportersDoNotCompilePebble(t *testing.T) {
	testseed.Long(t)
	checkGenericMethods(t, "github.com/cockroachdb/swiss", "statestore", "engine/internal/dataflow", "log/internal/meta/host")
}

// The methods of expr's pools were compiled in 61 packages, and those of meta's trees in 14 (ADR 30).
func TestImportersDoNotCompileOurGenerics(t *testing.T) {
	testseed.Long(t)
	checkGenericMethods(t, module+"/log/internal/meta", "log/internal/meta", "log/internal/meta/host", "log")
	checkGenericMethods(t, module+"/internal/expr", "internal/expr", "dsl", "engine/internal/dataflow")
}

// A sync.Map is a generic type inside (ADR 30). Package commit sees the plan, the committed log and the monitor.
func TestImportersDoNotCompileSyncMap(t *testing.T) {
	testseed.Long(t)
	checkGenericMethods(t, "internal/sync", "internal/contract/funcnames", "internal/kafka/client", "engine/internal/commit")
}

// checkGenericMethods checks that importers compile no method of a generic type that origin declares. user must
// compile some, which shows that the search still finds them.
func checkGenericMethods(t *testing.T, origin, user string, importers ...string) {
	t.Helper()
	method := regexp.MustCompile(regexp.QuoteMeta(origin) + `\.\(\*\w+\[`) // the start of its symbol
	if !method.Match(compiled(t, user)) {
		t.Errorf("%s compiles no method of a generic type of %s: correct the search, or name another package", user, origin)
	}
	for _, path := range importers {
		if found := method.Find(compiled(t, path)); found != nil {
			t.Errorf("%s compiles the methods of %s...]): see ADR 30", path, found)
		}
	}
}

// compiled returns the archive of one of our packages.
func compiled(t *testing.T, path string) []byte {
	t.Helper()
	archive, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", module+"/"+path).Output()
	if err != nil {
		t.Fatal(err)
	}
	code, err := os.ReadFile(strings.TrimSpace(string(archive)))
	if err != nil {
		t.Fatal(err)
	}
	return code
}
