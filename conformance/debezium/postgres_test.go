//go:build unix

package debezium

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// postgres is a server on loopback, in the pipeline's time zone.
type postgres struct{ *rig.Postgres }

func startPostgres(t *testing.T) *postgres {
	return &postgres{rig.StartPostgres(t, rig.PostgresVersions[0], "--timezone=America/New_York")}
}

// compare returns an error unless rows, objects in JSON, are those of a view.
func (db *postgres) compare(view string, rows []string) error {
	differences, err := db.Query(fmt.Sprintf(`
		with got as (select * from json_populate_recordset(null::%[1]s, $rows$[%[2]s]$rows$))
		select 'missing: ' || left(r::text, 300) from (table %[1]s except all table got) r union all
		select 'surplus: ' || left(r::text, 300) from (table got except all table %[1]s) r`, view, strings.Join(rows, ",")))
	if differences != "" {
		return fmt.Errorf("the pipeline's rows differ from %s:\n%s", view, differences)
	}
	return err
}
