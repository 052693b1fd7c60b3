package mysqlconn

import (
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/spec"
)

func TestARenewedLoginKeepsTheAddress(t *testing.T) {
	url := "mysql://anna:first@127.0.0.1/shop"
	target, err := Plan(spec.Config{Values: map[string]spec.Value{"url": {Text: url, Current: func() string { return url }}, "table": {Text: "t"}, "tls": {}}})
	if err != nil {
		t.Fatal(err)
	}
	refusal := &mysql.MySQLError{Number: 1045}
	if errors.Is(target.outcome("", refusal), connectors.ErrTransient) {
		t.Error("a password that never worked is an outage")
	}
	if target.outcome("", nil) != nil || !errors.Is(target.outcome("", refusal), connectors.ErrTransient) {
		t.Error("a password that the server has changed is no outage")
	}
	url = "mysql://berta:second@127.0.0.1/shop"
	if c, err := target.config(""); err != nil || c.User != "berta" || c.Passwd != "second" {
		t.Errorf("%+v, %v", c, err)
	}
	if got := target.Address(); got != `"anna"@127.0.0.1:3306 PREFERRED {Set:false CA: Cert: Key: ServerName:}` {
		t.Errorf("the address, whose checksum is stored, is %s", got)
	}
}
