package mysql

import (
	"strings"
	"testing"

	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

func TestWrongDeclarations(t *testing.T) {
	const verb, schema = "mysql: {url: 'mysql://u:hunter2@127.0.0.1/db', table: ", ", schema: {id: int64}"
	for _, c := range [][2]string{
		{"mysql: {url: 'postgres://u:hunter2@127.0.0.1/db', table: t}" + schema, "must be mysql://"},
		{"mysql: {url: 'mysql://u:hunter2@127.0.0.1', table: t}" + schema, "names no database"},
		{verb + "t}", "needs a schema"},
		{verb + "t}" + schema, "an update or a delete"}, // those were ignored without a word
		{verb + "a.b.c}" + schema, "want table or database.table"},
		{verb + "t, swaps: yes}" + schema, "follow"},
		{verb + "t, changes: all}, table: id" + schema, "follows every change"},
		{verb + "t}, table: k, record: {k: gtid}" + schema, `key column "k"`},
	} {
		_, err := dsl.Parse("p.yaml", []byte("pipeline: p\nsources:\n  rows: {"+c[0]+"}\nsinks:\n  out: {from: rows, stdout: {}}\n"), dsl.Catalog{})
		if err == nil || !strings.Contains(err.Error(), c[1]) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", c[0], err, c[1])
		}
	}
}
