package clickhouse

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// tableSQL selects by a pattern, since older servers lack the columns of a view's target.
const tableSQL = `SELECT COLUMNS('^(database|name|uuid|comment|engine|engine_full|sorting_key|partition_key|dependencies_(database|table)|target_(database|table))$'),
	(SELECT count() FROM system.settings WHERE name = 'deduplicate_insert' AND value = 'disable') > 0 ? 'yes' : '' AS disabled, uptime() AS uptime,
	toInt32(now() - metadata_modification_time) AS unaltered,
	toString(toDate32OrZero('9999-12-31')) AS latest
FROM system.tables WHERE `

var windowSetting = regexp.MustCompile(`\b((?:non_)?replicated_deduplication_window(?:_seconds)?) = '?(\d+)`)

// table is a row of system.tables.
type table struct {
	Database, Name, UUID, Engine string
	Comment                      string
	Definition                   string   `json:"engine_full"`
	SortingKey                   string   `json:"sorting_key"`
	PartitionKey                 string   `json:"partition_key"`
	ViewDatabases                []string `json:"dependencies_database"`
	Views                        []string `json:"dependencies_table"`
	TargetDatabase               string   `json:"target_database"` // of a materialized view
	Target                       string   `json:"target_table"`
	Disabled                     string   // not empty if the user's settings turn deduplication off
	UptimeSeconds                int64    `json:"uptime"`    // of the server
	UnalteredSeconds             int64    `json:"unaltered"` // since it was created or altered
	Latest                       string   // the last day of 9999, if the server has it; Date32 got that after DateTime64

	columns []columnInfo
}

// columnInfo is a row of DESCRIBE.
type columnInfo struct {
	Name, Type, Comment string
	Default             string `json:"default_type"`
}

// window is for how long a table remembers the tokens of inserts.
type window struct {
	setting string // of blocks; "" if the engine remembers none
	blocks  int64  // an insert has one for each partition of the table that it writes to
	age     time.Duration
	// lossy is set for a table that is not replicated. It logs a token before it commits the rows, so
	// after a crash of the server between the two, it drops the repeat of rows that it does not have.
	lossy bool
}

// findTable returns nil if the table does not exist, or is hidden from the user.
func findTable(ctx context.Context, c *client, n name) (*table, error) {
	found, err := query[table](ctx, c, tableSQL+"database = "+databaseSQL(n.database)+" AND name = "+literal(n.table))
	if err != nil || len(found) == 0 {
		return nil, err
	}
	return &found[0], nil
}

// databaseSQL returns an expression for the name of a database, which is "" for that of the connection.
func databaseSQL(database string) string {
	if database == "" {
		return "currentDatabase()"
	}
	return literal(database)
}

// describe reads the columns.
func (t *table) describe(ctx context.Context, c *client) (err error) {
	t.columns, err = query[columnInfo](ctx, c, "DESCRIBE TABLE "+t.name().SQL())
	return err
}

func (t *table) name() name { return name{t.Database, t.Name} }

// days returns those that the server can hold. It would store others too, but show them as its first or last.
func (t *table) days() days {
	if t.Latest == "9999-12-31" {
		return allDays
	}
	return fewDays
}

// window assumes the server's usual defaults for what the table does not set, since most users may not read them.
func (t *table) window() (w window) {
	switch {
	case !strings.HasSuffix(t.Engine, "MergeTree"):
		return w
	case strings.HasPrefix(t.Engine, "Replicated"), strings.HasPrefix(t.Engine, "Shared"):
		w = window{setting: "replicated_deduplication_window", blocks: 10_000, age: time.Hour}
	default:
		w = window{setting: "non_replicated_deduplication_window", lossy: true}
	}
	for _, found := range windowSetting.FindAllStringSubmatch(t.Definition, -1) {
		n, _ := strconv.ParseInt(found[2], 10, 32)
		switch found[1] {
		case w.setting:
			w.blocks = n
		case w.setting + "_seconds":
			w.age = time.Duration(n) * time.Second
		}
	}
	return w
}

// orderedBy returns the items of the sorting key.
func (t *table) orderedBy() []string {
	items := split(strings.TrimPrefix(t.SortingKey, "("))
	for i, item := range items {
		items[i] = unquote(item)
	}
	return items
}

// replacesByVersion reports whether the engine keeps the latest version of each row, and knows deletes.
func (t *table) replacesByVersion() bool {
	_, args := call(t.Definition)
	n := len(args)
	return strings.HasSuffix(t.Engine, "ReplacingMergeTree") && n >= 2 && unquote(args[n-2]) == versionColumn && unquote(args[n-1]) == deletedColumn
}
