package pgsink

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func TestInvalidPlans(t *testing.T) {
	for _, c := range []struct{ schema, table, want string }{
		{"{a_b: int64, a: {b: int64}}", "t", "would both be the column a_b"},
		{"{" + strings.Repeat("x", 64) + ": int64}", "t", "1 to 63 bytes"},
		{"{a: int64}", "millrace_deliveries", "records its progress"},
		{"{a: int64}", "t; DROP TABLE u", "want table or schema.table"},
	} {
		_, err := sinktest.Plan(sinkSpec, "schema: "+c.schema, fmt.Sprintf(`postgres: {url: "postgres://127.0.0.1:1", table: %q}`, c.table))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestAServerThatHangsUpIsAnOutage(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
	s := sinktest.Open(t, sinkSpec, connectors.Env{}, "schema: {n: int64}", fmt.Sprintf(`postgres: {url: "postgres://u:PASSW0RD@%s/d", table: t}`, l.Addr()))
	rejected, err := sinktest.Deliver(t, s, sinktest.Delivery(connectortest.Rows(1)))
	if !errors.Is(err, connectors.ErrTransient) || strings.Contains(err.Error(), "PASSW0RD") || rejected != nil {
		t.Errorf("got %v, and rejected %q", err, rejected)
	}
}
