package postgres

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

const (
	idleSlotsQuery    = `SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND NOT active ORDER BY 1`
	publicationsQuery = `SELECT pubname FROM pg_publication WHERE pubname NOT IN (SELECT slot_name FROM pg_replication_slots WHERE active) ORDER BY 1`
)

// leftovers implements SourcePlan.Leftovers. It drops nothing, since only their names tie these things to the
// pipeline, and another deployment may have chosen such a name.
func (c *config) leftovers(ctx context.Context, env connectors.Env) (found []string, err error) {
	conn, err := c.connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for _, kind := range []struct {
		query, remains, own string
		drop                func(name string) string
	}{
		{idleSlotsQuery, "the idle replication slot %s remains, and keeps the server's WAL", c.slot, dropSlot},
		{publicationsQuery, "the publication %s remains", c.publication, dropPublication},
	} {
		rows, err := conn.Query(ctx, kind.query)
		if err != nil {
			return found, err
		}
		for _, row := range rows {
			if name := row[0]; name != kind.own && isDefaultSlot(env.Pipeline, name) {
				found = append(found, fmt.Sprintf(kind.remains+"; if it is from a source that was renamed or removed, run: %s;", name, kind.drop(name)))
			}
		}
	}
	return found, nil
}

func dropSlot(name string) string { return "SELECT pg_drop_replication_slot(" + pg.Literal(name) + ")" }

var checksumSuffix = regexp.MustCompile(`_[0-9a-f]{8}$`)

// isDefaultSlot reports whether defaultSlot returns a name for some source of a pipeline. The checksum tells the
// pipeline shop from shop_eu. It cannot be verified if the source's name was shortened, or has mixed spelling.
func isDefaultSlot(pipeline, name string) bool {
	node, ok := strings.CutPrefix(checksumSuffix.ReplaceAllString(name, ""), slotText("millrace_"+pipeline+"_"))
	return ok && (defaultSlot(pipeline, node) == name || defaultSlot(pipeline, strings.ReplaceAll(node, "_", "-")) == name)
}
