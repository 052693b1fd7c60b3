package mysqlconn

import (
	"fmt"
	"strings"
	"testing"
)

func TestTargets(t *testing.T) {
	for _, c := range []struct{ url, table, want string }{
		{"mysql://u:secret@DB.example/shop", "t", `shop.t "u"@db.example:3306 VERIFY_IDENTITY`},
		{"mariadb://u:secret@[::1]:1", "`a.b`.`c``d`", "`a.b`.`c``d` \"u\"@[::1]:1 PREFERRED"},
		{"mysql://u@localhost/shop?ssl-ca=a", "", "VERIFY_IDENTITY"},
		{"mysql://u@db.example?ssl-mode=disabled", "", "DISABLED"},
		{"mysql://u@localhost", "t", "names no database"},
		{"mysql://u@localhost/shop", "a b", "backticks"},
		{"mysql://u@localhost/shop", strings.Repeat("é", 65), "at most 64"},
		{"u:secret@tcp(localhost)/shop", "", "url must be"},
		{"mysql://u:a@secret/b@localhost", "", "url must be"},
		{"mysql://u:a@secret#b@localhost", "", "url must be"},
		{"mysql://u:secret%@localhost", "", "url must be"},
		{"mysql://u@localhost:99999", "", "url must be"},
		{"mysql://u@localhost?secret=1", "", "only the parameters"},
		{"mysql://u@localhost?ssl-mode=secret", "", "one of"},
		{"mysql://u@localhost?ssl-mode=REQUIRED&ssl-ca=a", "", "would ignore"},
		{"mysql://u@localhost?ssl-mode=VERIFY_CA", "", "tls.ca"},
	} {
		target, err := ParseTarget(c.url, c.table)
		got := fmt.Sprint(err)
		if err == nil {
			got = target.Table.String() + " " + target.Address()
		}
		if !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %s, want %s", c.url, got, c.want)
		}
	}
}

func TestOldServersAreRefused(t *testing.T) {
	for version, ok := range map[string]bool{"5.7.44-log": false, "8.0.16": false, "8.0.36": true, "10.4.3-MariaDB": false, "10.5.2-MariaDB-log": true, "": false} {
		if err := new(Conn).setVersion(version); (err == nil) != ok {
			t.Errorf("%s: %v", version, err)
		}
	}
}
