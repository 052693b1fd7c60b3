package binlog

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

func TestFixesOnRDS(t *testing.T) {
	v := variables{"basedir": "/rdsdbbin/mysql-8.0.40.R1/", "log_bin": "OFF", "gtid_mode": "OFF_PERMISSIVE", "binlog_format": "MIXED"}
	faults := v.faults(&mysqlconn.Conn{}, false)
	for i, want := range []string{"automated backups", "gtid-mode", "binlog_format to 'ROW' in the RDS parameter group"} {
		if !strings.Contains(faults[i].Error(), want) {
			t.Errorf("got %v, want %q", faults[i], want)
		}
	}
}
