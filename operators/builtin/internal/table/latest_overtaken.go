package table

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/statestore"
)

// Without time and `order`, the later split has the newer row. That is in doubt if an earlier split grows afterwards; see
// columnar.Positions.Overtaken. To let such a row win would make a rebuild give another table, so the row fails.

// losesToLaterSplit reports whether slot s holds a different row, from a later split of next's source.
func (l *Latest) losesToLaterSplit(s statestore.Slot, next *latestRow) bool {
	have := l.rows.Words()[s:][:latestWords]
	theirs, ours := have[latestOrigin], next.words[latestOrigin]
	if have[latestKind] == 0 || theirs <= ours || theirs>>32 != ours>>32 { // see columnar.Origin.Rank
		return false
	}
	return have[latestKind] != next.words[latestKind] || !bytes.Equal(l.rows.Blob(s, latestValues), next.values)
}

func overtakenError(source string) error {
	return fmt.Errorf("the row was added after a later file had changed its key, and nothing tells which change is newer; "+
		"to let the rows' times decide, set event_time on source %s, and rebuild the table; "+
		"to keep the change of the later file, run once with --accept-gap", source)
}
