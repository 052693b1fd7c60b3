package iceberg

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func TestCopies(t *testing.T) {
	server := icebergtest.Start()
	defer server.Close()
	sinktest.Copies(t, sinktest.CopyTarget{Spec: sinkSpec, Read: server.Tables, Renames: true,
		Sink: func(template, options string) string {
			return fmt.Sprintf("iceberg: {%s, tables: %q, %s}", server.Options(), template, options)
		},
		Remove: func(namespace, table string) { server.SetTable(namespace+"."+table, nil) },
		BackUp: func(namespace, table string) func() {
			old := server.Table(namespace + "." + table)
			return func() { server.SetTable(namespace+"."+table, old) }
		},
	})
}

func TestCopiesRefuseOptions(t *testing.T) {
	for _, c := range []struct{ source, options, want string }{
		{sinktest.ManyTables, `tables: "{table}"`, "want a namespace"},
		{sinktest.ManyTables, `tables: "a.{table}", mode: changes`, "mode does not apply"},
		{"schema: {id: int64}", `tables: "a.{table}"`, "tables needs"},
	} {
		_, err := sinktest.Plan(sinkSpec, c.source, `iceberg: {catalog: "http://127.0.0.1:1", `+c.options+"}")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.options, err, c.want)
		}
	}
}
