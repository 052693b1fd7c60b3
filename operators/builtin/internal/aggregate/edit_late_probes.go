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

// The null of a masked late call looks like any other null, and an accepted value looks like a complete value. To tell
// them apart, each late call gets a probe: a count that is added and removed with the call. The probe has the same
// mask, and is always null where the mask is set. Calls does not list probes, so the engine does not see them.

// probePrefix begins the call of a probe. The rest of its argument identifies the late call.
const probePrefix = `count("probe of the late call `

func (k *call) isProbe() bool { return strings.HasPrefix(k.id, probePrefix) }

// withLacking returns the entries of `compute`, followed by an operator.Lacking column for each entry with a late call.
// c must be new, and is not usable afterwards.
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
