package mysql

import (
	"testing"

	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

func TestSafeRedefinitions(t *testing.T) {
	for types, want := range map[[2]string]bool{
		{"varchar(9)", "varchar(10)"}: true, {"varchar(9)", "text"}: true, {"int(11)", "bigint"}: true, {"json", "json"}: true,
		{"varchar(9)", "varchar(8)"}: false, {"text", "varchar(16383)"}: false, {"varchar(9)", "char(9)"}: false, {"int", ""}: false,
		{"datetime(6)", "datetime"}: false, {"double", "double(5,1)"}: false, {"timestamp", "timestamp"}: false,
	} {
		if got := redefinesSafely(types[0], binlog.Definition{TypeName: types[1]}); got != want {
			t.Errorf("%q: got %v", types, got)
		}
	}
}

func TestOnlyExactLiteralsFillOldRows(t *testing.T) {
	const unknown = "?"
	for _, c := range [][3]string{
		{"int", "-7", "-7"}, {"decimal(30,3)", "1.5", "1.500"}, {"varchar(9)", "", ""}, {"datetime", "2024-01-01 10:00:00", "2024-01-01 10:00:00"},
		{"int", "1.5", unknown}, {"float", "0.1", unknown}, {"double(3,1)", "1.26", unknown}, {"char(3)", "a ", unknown}, {"year", "24", unknown}, {"text", "", unknown},
		{"datetime", "2024-01-01 10:00:00.7", unknown}, {"timestamp", "2024-01-01 10:00:00", unknown}, {"enum('a')", "A", unknown}, {"binary(2)", "a", unknown},
	} {
		got, added := unknown, binlog.Definition{TypeName: c[0], Default: binlog.StringDefault, Literal: c[1]}
		if fill := fillOf(added, mysqlconn.Column{Type: mysqlconn.ParseType(c[0])}); fill != nil {
			got = string(fill.Text)
		}
		if got != c[2] {
			t.Errorf("%s DEFAULT %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
