package binlog

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// RDSRetention returns how long Amazon RDS keeps binlog files, whatever the server's variables say. By default that
// is 0. It reports false on other servers, and if the user may not read the setting.
func RDSRetention(ctx context.Context, conn *mysqlconn.Conn) (time.Duration, bool) {
	row, err := conn.Row(ctx, "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'")
	if err != nil {
		return 0, false
	}
	hours, _ := strconv.Atoi(row[0]) // null is 0
	return time.Duration(hours) * time.Hour, true
}

func (v variables) onRDS() bool { return strings.HasPrefix(v["basedir"], "/rdsdbbin/") }

// rdsFix says how to set a variable on RDS, which has no configuration file and allows no SET GLOBAL.
func rdsFix(name, want string) string {
	const where = " in the RDS parameter group, and reboot the instance"
	switch name {
	case "log_bin":
		return "turn on automated backups; on Aurora, set binlog_format to 'ROW'" + where
	case "gtid_mode":
		return "set gtid-mode and enforce_gtid_consistency to 'ON'" + where
	}
	return "set " + name + " to '" + want + "'" + where
}
