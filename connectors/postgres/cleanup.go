package postgres

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

const (
	idleSlotsQuery    = `SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND NOT active ORDER BY 1`
	publicationsQuery = `SELECT pubname FROM pg_publication WHERE pubname NOT IN (SELECT slot_name FROM pg_replication_slots WHERE active) ORDER BY 1`
)

// cleanup implements SourcePlan.Cleanup. Without the log it cannot tell which slot the source has read, so it tries both.
func (c *config) cleanup(ctx context.Context, env connectors.Env) (removed []string, err error) {
	conn, err := c.connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	s := c.newSource(env, nil)
	for _, slot := range slices.Compact([]string{s.slotName(), cmp.Or(s.slot, separateSlot(env.Pipeline, env.Node))}) {
		dropped, err := s.remove(ctx, conn, slot)
		removed = append(removed, dropped...)
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// remove drops a slot and its publications, also those of removed members. It leaves a publication that the source
// names, and a slot if the source names both: someone else manages those. A separateSlot is ours even then.
func (s *source) remove(ctx context.Context, conn *pg.Conn, name string) (removed []string, err error) {
	var slot *slotFacts
	if err := queryJSON(ctx, conn, &slot, slotQuery, name); err != nil {
		return nil, err
	}
	drop := dropSlot(name)
	switch {
	case slot == nil || !slot.Usable:
	case slot.Reader != "":
		return nil, fault(slot.Reader+" is reading the replication slot "+name, "stop the pipeline first")
	case s.slot != "" && s.publication != "" && name != separateSlot(s.env.Pipeline, s.env.Node):
		capture.Warn(s.env, "the replication slot %s remains, and keeps the server's WAL; to drop it, run: %s;", name, drop)
	default:
		if err := conn.Run(ctx, drop); err != nil {
			return nil, err
		}
		removed = append(removed, "dropped the replication slot "+name)
	}
	if s.publication != "" {
		return removed, nil
	}
	rows, err := conn.Query(ctx, "SELECT pubname FROM pg_publication WHERE pg_has_role(pubowner, 'USAGE') ORDER BY 1")
	for _, row := range rows {
		if !isPublicationOf(name, row[0]) {
			continue
		}
		if err := conn.Run(ctx, shortLockTimeout+"; "+dropPublication(row[0])); err != nil {
			return removed, err
		}
		removed = append(removed, "dropped the publication "+row[0])
	}
	return removed, err
}

// leftovers implements SourcePlan.Leftovers. It drops nothing, since only their names tie these things to the
// pipeline, and another deployment may have chosen such a name.
func (c *config) leftovers(ctx context.Context, env connectors.Env) (found []string, err error) {
	conn, err := c.connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	users, err := conn.Query(ctx, "SELECT rolname FROM pg_roles")
	if err != nil {
		return nil, err
	}
	database := addressOf(c.Target).database
	isShared := func(name string) bool {
		return slices.ContainsFunc(users, func(user []string) bool {
			return isPublicationOf(sharedSlot(env.Pipeline, address{database: database, user: user[0]}), name)
		})
	}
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
			if name := row[0]; name != kind.own && (isSeparateSlot(env.Pipeline, name) || isShared(name)) {
				found = append(found, fmt.Sprintf(kind.remains+"; if it is from a source that was renamed or removed, run: %s;", name, kind.drop(name)))
			}
		}
	}
	return found, nil
}

func dropSlot(name string) string { return "SELECT pg_drop_replication_slot(" + pg.Literal(name) + ")" }

var checksumSuffix = regexp.MustCompile(`_[0-9a-f]{8}$`)

// isSeparateSlot reports whether separateSlot returns a name for some source of a pipeline. The checksum tells the
// pipeline shop from shop_eu. It cannot be verified if the source's name was shortened, or has mixed spelling.
func isSeparateSlot(pipeline, name string) bool {
	node, ok := strings.CutPrefix(checksumSuffix.ReplaceAllString(name, ""), slotText("millrace_"+pipeline+"_"))
	return ok && (separateSlot(pipeline, node) == name || separateSlot(pipeline, strings.ReplaceAll(node, "_", "-")) == name)
}
