package log

import (
	"errors"
	"fmt"
)

// Ready returns nil if the node can serve every request. Otherwise it lists all obstacles:
// a failed disk or listener, metadata without a leader, loading coordinators. A node that
// is not ready may still serve many requests.
func (n *Node) Ready() error {
	var faults []error
	if n.closing.Load() {
		faults = append(faults, ErrClosed)
	}
	if err := n.disk.Err(); err != nil {
		faults = append(faults, fmt.Errorf("the disk has failed: %w", err))
	}
	if n.meta.Quorum().Leader == 0 {
		faults = append(faults, errors.New("no leader of the metadata is known"))
	}
	for _, c := range n.coordinators() {
		if loading, led := c.Loading(); loading > 0 {
			faults = append(faults, fmt.Errorf("%d of %d %s coordinators are reading their logs", loading, led, c.name))
		}
	}
	if addr := n.failedAddr.Load(); addr != nil {
		faults = append(faults, fmt.Errorf("the listener at %s has failed", *addr))
	}
	return errors.Join(faults...)
}

// loader is a named coordinator that reports its loading progress.
type loader struct {
	name string
	loads
}

type loads interface{ Loading() (loading, led int) }

func (n *Node) coordinators() []loader { return []loader{{"group", n.groups}, {"transaction", n.txns}} }
