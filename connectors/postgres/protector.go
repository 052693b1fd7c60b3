package postgres

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/wait"
)

// The reasons why the server refuses the updates and deletes of a table while they are published.
const (
	noIdentity    = "it has no replica identity"
	virtualColumn = "it has REPLICA IDENTITY FULL and a virtual column"
	unsentColumn  = "it has REPLICA IDENTITY FULL and a generated column that the publication omits"
)

// refusalQuery selects that reason for the table t in the publication p, which may be null. It alone decides which
// tables leave our publications, and checkRefusal keeps the same ones out.
var refusalQuery = treeQuery("t.oid") + `SELECT min(CASE WHEN c.relreplident = 'f' THEN (
		SELECT max(CASE WHEN attgenerated = 'v' THEN '` + virtualColumn + `' WHEN to_json(p)->>'pubgencols' = 'n' THEN '` + unsentColumn + `' END)
		FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped)
	WHEN NOT EXISTS (SELECT FROM pg_index i WHERE ` + isIdentity + `) THEN '` + noIdentity + `' END)
FROM pg_class c WHERE c.oid = ANY (ARRAY(TABLE tree)) AND c.relkind = 'r'`

// isIdentity is true if the index i is the replica identity of the table c.
const isIdentity = `i.indrelid = c.oid AND i.indimmediate AND i.indisvalid AND CASE c.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident END`

// listedQuery selects the tables t of the publications p that the user may alter, for unpublish. A condition follows.
var listedQuery = `SELECT p.pubname, t.oid, format('%s.%I', t.relnamespace::regnamespace, t.relname), refusal FROM pg_publication p
JOIN pg_publication_rel r ON r.prpubid = p.oid JOIN pg_class t ON t.oid = r.prrelid, LATERAL (` + refusalQuery + `) why(refusal)
WHERE pg_has_role(p.pubowner, 'USAGE') AND `

// unpublish removes a row of listedQuery. It leaves a table that is locked, or has just been renamed, to the next call.
func unpublish(ctx context.Context, conn *pg.Conn, listed []string) (removed bool, err error) {
	err = alterPublication(ctx, conn, listed[1], "ALTER PUBLICATION "+pg.Ident(listed[0])+" DROP TABLE ONLY "+listed[2])
	if pg.Code(err) != "" {
		return false, nil
	}
	return err == nil, err
}

// ownPublications are those of a slot, also of its removed members, unless the pipeline names them.
type ownPublications struct {
	env   connectors.Env
	slot  string
	named []string
}

func (s *session) ownPublications() *ownPublications {
	own := &ownPublications{env: s.lead.env, slot: s.slotName}
	for _, m := range s.members {
		own.named = slices.Compact(append(own.named, m.publication))
	}
	return own
}

// protect removes the tables whose updates fail, and returns one that it could not remove yet.
func (o *ownPublications) protect(ctx context.Context, conn *pg.Conn) (locked string, err error) {
	if !slices.Contains(o.named, "") {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := conn.Query(ctx, listedQuery+"(p.pubname = $1 OR starts_with(p.pubname, $2)) AND (p.pubupdate OR p.pubdelete) AND refusal IS NOT NULL", o.slot, publicationPrefix(o.slot))
	for _, row := range rows {
		if !isPublicationOf(o.slot, row[0]) || slices.Contains(o.named, row[0]) {
			continue
		}
		switch removed, err := unpublish(ctx, conn, row); {
		case err != nil:
			return "", err
		case removed:
			capture.Warn(o.env, "removed %s from the publication %s, which made its updates fail because %s", row[2], row[0], row[3])
		default:
			locked = row[2]
		}
	}
	return locked, err
}

// protectNow is protect with a connection of its own. It fails, like an outage, only while a table is locked.
func (s *source) protectNow(ctx context.Context, own *ownPublications) error {
	conn, err := s.connect(ctx, "", false)
	if err != nil {
		return nil // the sessions report that
	}
	defer conn.Close()
	locked, _ := own.protect(ctx, conn)
	return awaitUnpublished(locked)
}

// awaitUnpublished keeps a run from stopping while a table's updates fail.
func awaitUnpublished(locked string) error {
	if locked == "" {
		return nil
	}
	return connectors.Transient(fmt.Errorf("%s must leave the publication, which makes its updates fail, but another session has locked it", locked))
}

// protector stands in for a session's watcher: none runs while a slot waits for a transaction, or while the next
// session waits for a pipeline that takes no rows.
type protector struct {
	own     atomic.Pointer[ownPublications]
	watched atomic.Bool // since the protector last looked

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// start is called by each session, and stop after the last.
func (p *protector) start(s *session) {
	if p.own.Swap(s.ownPublications()) != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	lead := s.lead
	p.running.Go(func() {
		for wait.For(ctx, capture.WatchEvery+time.Second) == nil {
			if !p.watched.Swap(false) {
				_ = lead.protectNow(ctx, p.own.Load()) // the next round tries again
			}
		}
	})
}

func (p *protector) stop() {
	if p.own.Load() != nil {
		p.cancel()
		p.running.Wait()
	}
}
