package pertable

import (
	"context"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
)

const (
	auditEvery = time.Minute
	// maxRetryAudits is the longest pause between the snapshots of a suspended table: about four hours.
	maxRetryAudits = 256
)

// remember keeps a delivered part for the audits, without its rows.
func (s *sink) remember(p *part) {
	id := p.latest.ID
	_, suspended := s.suspended[id]
	s.known[id] = &part{latest: p.latest, definitions: []definition{{Table: p.latest}}, dropped: p.dropped, suspended: p.suspended, audits: true}
	if !suspended && p.dropped {
		delete(s.known, id)
	}
	if !suspended && (p.dropped || p.ends) {
		delete(s.waited, id)
	}
}

// audit lists the copies again after a delivery, and treats each table as a start does. So it finds the losses of idle
// tables, and tries the suspended ones again.
func (s *sink) audit(ctx context.Context, d connectors.Delivery) error {
	_ = s.Close() // it cannot fail
	var parts []*part
	for _, id := range slices.Sorted(maps.Keys(s.known)) {
		parts = append(parts, s.known[id])
	}
	d.From = d.To
	err := s.deliverParts(ctx, d, parts)
	s.audited = time.Now()
	return err
}

// retryDue counts an audit at which a table needs a snapshot. The pauses double, since that may fail like the last.
func (s *sink) retryDue(id string) bool {
	s.waited[id]++
	return bits.OnesCount(s.waited[id]) == 1 || s.waited[id]%maxRetryAudits == 0
}
