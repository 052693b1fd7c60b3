package mysql

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// shortRetention is how long a pipeline that fails on a Friday can stay unnoticed.
const shortRetention = 3 * 24 * time.Hour

// logRetention logs how long the server keeps its binlog, as a warning if that is short or unknown.
func logRetention(ctx context.Context, env connectors.Env, conn *mysqlconn.Conn, server *binlog.Server) {
	if env.Logger == nil || len(server.Faults) > 0 {
		return
	}
	kept, byRDS := binlog.RDSRetention(ctx, conn)
	if !byRDS {
		kept = server.Retention
	}
	level, period := slog.LevelWarn, "for "+kept.String()
	if days := int(kept.Hours()) / 24; days >= 2 {
		period = fmt.Sprintf("for %d days", days)
	}
	switch {
	case server.RDS && !byRDS:
		period = "for a time that the user may not read (GRANT SELECT ON mysql.rds_configuration TO " + conn.Account + ";)"
	case kept == 0 && byRDS:
		period = "only until RDS can purge them"
	case kept == 0:
		level, period = slog.LevelInfo, "until someone purges them"
	case kept >= shortRetention:
		level = slog.LevelInfo
	}
	env.Logger.Log(ctx, level, "source "+env.Node+": the server keeps its binlog files "+period+
		", which bounds a pause of the pipeline; "+retentionFix(server.RDS || byRDS))
}

func retentionFix(rds bool) string {
	if rds {
		return "to keep them for a week, run: CALL mysql.rds_set_configuration('binlog retention hours', 168);"
	}
	return "see binlog_expire_logs_seconds"
}
