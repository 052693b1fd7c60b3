package mysql

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func TestKeysInTheirNaturalTypes(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		kind       mysqlconn.Kind
		text, want string // the end of the value or of its error
	}{
		{mysqlconn.Int, "-5", "-5"},
		{mysqlconn.Bit, "18446744073709551615", "declare the column as string"},
		{mysqlconn.Year, "0000", "0"},
		{mysqlconn.Double, "1e20", "1e+20"},
		{mysqlconn.Blob, "\xff", "/w=="},
		{mysqlconn.Text, "\xff", "not UTF-8"},
		{mysqlconn.Date, "0000-00-00", "declare the column as string"},
		{mysqlconn.Timestamp, "2024-03-31 02:30:00", "02:30:00Z"},
		{mysqlconn.DateTime, "2024-03-31 03:30:00", "01:30:00Z"},
		{mysqlconn.DateTime, "2024-03-31 02:30:00", "set zone: UTC"},
	} {
		p := columnParser{column: mysqlconn.Column{Type: mysqlconn.Type{Kind: c.kind}}, key: true}
		b, got := columnar.NewBuffer(naturalType(p.column), 0), ""
		if err := p.Append(capture.NewParser(spec.Value{Zone: berlin}), b, []byte(c.text)); err != nil {
			got = err.Error()
		} else {
			got = b.Array().ValueStr(0)
		}
		if !strings.HasSuffix(got, c.want) || !fits(p.column, b.Type) {
			t.Errorf("%s %q as %v: got %s, want %s", c.kind, c.text, b.Type, got, c.want)
		}
	}
}
