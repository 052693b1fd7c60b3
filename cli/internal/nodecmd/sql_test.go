package nodecmd

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cli/internal/term"
)

func TestSQLListenThatNoClientCouldUse(t *testing.T) {
	for remedy, change := range map[string]func(*adminFlags){
		"HOST:PORT":        func(f *adminFlags) { f.sqlListen = "5433" },
		"--admin-listen":   func(f *adminFlags) { f.listen = "none" },
		"--query-slots":    func(f *adminFlags) { f.queries.slots = 0 },
		"millrace.Main":    func(f *adminFlags) { f.build.Embedded = true },
		"--admin-tls-cert": func(f *adminFlags) { f.sqlListen, f.insecure = ":5433", true },
	} {
		f := adminFlags{listen: "127.0.0.1:0", sqlListen: "127.0.0.1:0", queries: queryFlags{slots: 1}}
		if err := f.checkSQL(); err != nil {
			t.Fatal(err)
		}
		change(&f)
		if err := f.checkSQL(); !term.IsUsage(err) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("got %v, want a message with %s", err, remedy)
		}
	}
}
