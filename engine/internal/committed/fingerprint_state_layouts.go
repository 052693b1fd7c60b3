package committed

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// LayoutHashes returns a hash of each operator's state format, by stable name.
func (fp *Fingerprinter) LayoutHashes() map[string]string {
	hashes := map[string]string{}
	for _, f := range fp.plan.Stages {
		hashes[fp.names.Of(f.Head)] = layoutHash(f.Head.Op.StateVersion, f.Head.Op.StateLayout)
	}
	return hashes
}

// HasWholeRows reports whether the last epoch's state of an operator.Narrower stores all columns of its present inputs.
func (fp *Fingerprinter) HasWholeRows(n *dsl.Node) bool {
	return fp.loaded.Layouts[fp.names.Of(n)] == layoutHash(n.Op.StateVersion, n.Op.StateLayout.Whole())
}

func layoutHash(version int, layout statelayout.Layout) string {
	return HashOfLayout(version, layout.Encode())
}

// HashOfLayout returns the entry of Record.Layouts for an encoded layout.
func HashOfLayout(version int, encoded string) string {
	h := fnv.New64a()
	fmt.Fprint(h, version, " ", encoded)
	return strconv.FormatUint(h.Sum64(), 16)
}

// LayoutChanged reports whether the last epoch had an operator's state in another format, or did not have it.
func (fp *Fingerprinter) LayoutChanged(n *dsl.Node) bool {
	return fp.loaded.Epoch > 0 && fp.loaded.Layouts[fp.names.Of(n)] != layoutHash(n.Op.StateVersion, n.Op.StateLayout)
}

// Converted makes the next epoch record that an aggregate's state has the calls of the present pipeline file.
func (fp *Fingerprinter) Converted(n *dsl.Node) {
	if as := fp.names.Of(n); fp.Next.Expressions[as] != "" {
		fp.Next.Expressions[as] = OwnExpressions(fp.plan, n)
	}
}

// RearrangesColumns reports whether columns of a table were removed or renamed since the last epoch, and no column is
// new. Another order or spelling of the columns also counts, if nothing else has changed on the path to the sink.
func (fp *Fingerprinter) RearrangesColumns(table, sink *dsl.Node) bool {
	if fp.loaded.Fingerprints == nil {
		return false
	}
	was, now := fp.loaded.Fingerprints.Columns[fp.names.Of(table)], fp.definitions(table)
	known := slices.Collect(maps.Values(was))
	for _, hash := range now {
		if !slices.Contains(known, hash) {
			return false
		}
	}
	id := fp.names.TargetID(sink)
	return !maps.Equal(was, now) || len(now) > 0 && slices.Equal(fp.loaded.Fingerprints.Paths[id], fp.Next.Paths[id])
}

// KeysUnder returns the TargetRecord.Keys that a table's sink had while the table's state had another encoded layout.
func (fp *Fingerprinter) KeysUnder(sink *dsl.Node, encoded string) string {
	return fp.targetRecord(sink, func(*dsl.Node) string { return encoded }).Keys
}
