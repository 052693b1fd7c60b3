package txn

import "github.com/millrace/millrace/log/internal/coord"

// Committing maps the transactional IDs that are in PrepareCommit to their producer IDs. By the
// invariants of Core, no other open transaction has a commit marker in any partition.
type Committing map[string]int64

// Replay applies the next record of a __transaction_state partition.
func (c Committing) Replay(r coord.Record) error {
	if r.Control {
		return nil
	}
	id, t, err := decodeChange(r)
	if t != nil && t.state == PrepareCommit {
		c[id] = t.pid
	} else {
		delete(c, id)
	}
	return err
}
