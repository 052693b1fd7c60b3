package binlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// showSettings omits the variables that a version does not have.
const showSettings = `SHOW GLOBAL VARIABLES WHERE variable_name IN ('log_bin', 'gtid_mode', 'binlog_format', 'binlog_row_image',
	'binlog_row_metadata', 'binlog_row_value_options', 'log_replica_updates', 'log_slave_updates', 'binlog_expire_logs_seconds',
	'binlog_expire_logs_auto_purge', 'expire_logs_days', 'innodb_native_foreign_keys', 'server_id', 'server_uuid', 'basedir')`

// gtidModes lists MySQL's modes, through which a running server must go one by one.
var gtidModes = []string{"OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"}

// variables holds a server's values by name, in lower case.
type variables map[string]string

func show(ctx context.Context, conn *mysqlconn.Conn, query string) (variables, error) {
	v := variables{}
	return v, conn.Scan(ctx, query, func(row [][]byte) error {
		v[strings.ToLower(string(row[0]))] = string(row[1])
		return nil
	})
}

func (v variables) retention() time.Duration {
	if v["binlog_expire_logs_auto_purge"] == "OFF" {
		return 0
	}
	seconds, _ := strconv.ParseFloat(v["binlog_expire_logs_seconds"], 64)
	days, _ := strconv.ParseFloat(v["expire_logs_days"], 64)
	return time.Duration(cmp.Or(seconds, days*24*60*60)) * time.Second
}

func (v variables) faults(conn *mysqlconn.Conn, replica bool) (faults []error) {
	add := func(name, want, consequence, fix string) {
		if v.onRDS() {
			fix = rdsFix(name, want)
		}
		faults = append(faults, &connectors.SetupError{Problem: fmt.Sprintf("the server's %s is %s, so %s", name, v[name], consequence), Fix: fix})
	}
	require := func(name, want, consequence, then string) {
		if got, ok := v[name]; ok && got != want {
			setting := name + " = '" + want + "';"
			add(name, want, consequence, either(conn, "SET PERSIST "+setting, "SET GLOBAL "+setting+" and set the same in the server's configuration file")+then)
		}
	}
	if v["log_bin"] != "ON" {
		add("log_bin", "ON", "it keeps no binlog", "set log_bin = binlog in the server's configuration file, remove any skip-log-bin, and restart it")
	}
	if mode := slices.Index(gtidModes, v["gtid_mode"]); mode >= 0 && gtidModes[mode] != "ON" {
		add("gtid_mode", "ON", "transactions have no lasting names",
			"SET PERSIST enforce_gtid_consistency = ON; SET PERSIST gtid_mode = "+strings.Join(gtidModes[mode+1:], "; SET PERSIST gtid_mode = ")+";")
	}
	const reconnect = " (clients that write must then reconnect)"
	require("binlog_format", "ROW", "the binlog has statements instead of rows", reconnect)
	require("binlog_row_image", "FULL", "the binlog's rows lack columns", reconnect)
	require("binlog_row_metadata", "FULL", "the binlog lacks the names of columns", "")
	require("binlog_row_value_options", "", "the binlog has only parts of JSON values", reconnect)
	for _, name := range []string{"log_replica_updates", "log_slave_updates"} {
		if replica && v[name] == "OFF" {
			add(name, "ON", "its binlog lacks the changes of its primary", "set "+name+" = ON in the server's configuration file, and restart it")
			break
		}
	}
	return faults
}
