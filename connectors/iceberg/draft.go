package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
)

// maxDraftAge is well below the days after which a table's maintenance removes files that no snapshot has.
const maxDraftAge = 6 * time.Hour

// draft is the data files of a delivery. It outlasts conflicts and outages while its basis holds, or a large delivery
// might never get through.
type draft struct {
	*input
	basis
	env     connectors.Env
	session *session
	discard func(paths ...string)
	table   *catalog.Table
	begun   time.Time

	// Of a copy:
	clears  bool                  // the rows replace all that the table has
	removed func(key []byte) bool // if set, it selects rows of the table that go
	dropped droppedColumns

	change     table.Change
	partitions int // that have their files
	complete   bool
	commits    int // that name its files, and may have succeeded
}

// basis is all that a draft's files depend on.
type basis struct {
	deliveryID, tableID string
	from                int64
	schemaID, specID    int
	snapshotID          int64 // only of a mirror
}

// openDraft begins a draft of the rows after a position, unless the last one still serves.
func (s *sink) openDraft(d connectors.Delivery, loaded *catalog.Table, at position) error {
	now := basis{deliveryID: d.ID(), tableID: loaded.UUID, from: at.To, schemaID: loaded.SchemaID, specID: loaded.SpecID}
	if s.mode == mirrorMode {
		now.snapshotID = loaded.CurrentID
	}
	if s.draft != nil && s.draft.basis == now && time.Since(s.draft.begun) < maxDraftAge {
		s.draft.delivery, s.draft.table = d, loaded
		return nil
	}
	known := at.Fields
	if known == nil && d.Continues {
		known = s.knownFields(loaded, s.env)
	}
	b, err := s.inspect(loaded, known)
	if err != nil {
		return err
	}
	s.reportLosses(d, loaded, at, b)
	s.discardDraft()
	s.draft = &draft{input: s.newInput(d, b, loaded), basis: now, env: s.env, session: s.session, discard: s.discard, table: loaded,
		begun: time.Now().Round(0)} // by the wall clock, which also counts while the machine sleeps
	return nil
}

func (s *sink) discardDraft() {
	if s.draft != nil && s.draft.commits == 0 {
		s.draft.dropFiles(0)
	}
	s.draft = nil
}

// reportLosses tells the user how the table differs from what the sink has written.
func (s *sink) reportLosses(d connectors.Delivery, loaded *catalog.Table, at position, b *binding) {
	doubt := s.env.Doubt
	if s.mode == appendMode { // no rebuild could end the doubt
		doubt = func(reason string) { warn(s.env, "%s", reason) }
	}
	switch {
	case at.To < d.From:
		warn(s.env, "%s has lost commits with rows that were delivered; sending them again", s.name)
	case at.Delivery != "" && loaded.RolledBack(at.Sequence):
		doubt(fmt.Sprintf("%s was rolled back, and the rows that it has lost are not sent again", s.name))
	}
	for _, name := range slices.Sorted(maps.Keys(at.Fields)) {
		if b.ids[name] != at.Fields[name] {
			doubt(fmt.Sprintf("the column %s of %s was replaced, so older rows have lost its values", name, s.name))
			break
		}
	}
}

// write writes the files that the draft lacks.
func (d *draft) write(ctx context.Context) (err error) {
	switch {
	case d.complete:
	case d.target.mode == mirrorMode:
		if err = d.mirror(ctx); errors.Is(err, errHeldBack) {
			err = d.mirrorUnlessRejected(ctx)
		}
	default:
		err = d.append(ctx)
	}
	d.complete = err == nil
	return err
}

// dropFiles discards the added files after the first ones.
func (d *draft) dropFiles(keep int) {
	for _, f := range d.change.Added[keep:] {
		d.discard(f.Path())
	}
	d.change.Added = d.change.Added[:keep]
}
