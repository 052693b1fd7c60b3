package aggregate

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// The null of a late call looks like any other, and an accepted value like a complete one. To tell them apart, each late
// call gets a probe: a count that is added and removed with it, and so has the same mask, which it never ignores.
// The engine does not see probes.

// probePrefix begins the call of a probe. The rest of its argument identifies the late call.
const probePrefix = `count("probe of the late call `

func (k *call) isProbe() bool { return strings.HasPrefix(k.id, probePrefix) }

// withLacking returns the entries of compute, and the columns of operator.Lacking for them. It uses up c, which must be new.
func (c *computation) withLacking(r *verb.Reader, entries spec.Value) spec.Value {
	before := r.ErrorCount()
	c.addEntries(r, entries)
	if r.ErrorCount() > before {
		return entries
	}
	calls := c.Calls()
	entries.Map = slices.Clone(entries.Map)
	for _, e := range entries.Map {
		var tests []string
		for _, k := range calls {
			if k.Late != "" && slices.Contains(k.Entries, e.Key) {
				tests = append(tests, fmt.Sprintf(`%s%.8x") == nil`, probePrefix, sha256.Sum256([]byte(k.ID))))
			}
		}
		if tests != nil {
			e.Key, e.Value.Text = operator.Lacking(e.Key), strings.Join(tests, " or ")+" ? true : nil"
			entries.Map = append(entries.Map, e)
		}
	}
	return entries
}
