package redrive

import "slices"

// maxRewinds bounds the rewinds that are kept for each split, since the rewinds of all splits are stored in one record.
const maxRewinds = 32

// Rereads records when a pipeline has read old input a second time. A record that had failed before may have been
// accepted then, and would count twice if its letter were redriven too.
type Rereads struct {
	Rebuilt map[string]Rebuild  `json:"rebuilt,omitempty"` // the last rebuild of each operator, by stable name
	Rewound map[string][]Rewind `json:"rewound,omitempty"` // by split; epochs and offsets ascend
	// Missed holds what each rebuild in Rebuilt has missed. It can be large, so it is not written in every epoch.
	Missed map[string]Misses `json:"-"`
}

// Rebuild records that an operator's state was recomputed from the input.
type Rebuild struct {
	Epoch   uint64 `json:"epoch"`
	Version string `json:"version"`
}

// Rewind records that an epoch has moved a partition back to an offset.
type Rewind struct {
	Epoch  uint64 `json:"epoch"`
	Offset int64  `json:"offset"`
}

// WithRebuild returns a copy of r in which an operator has been rebuilt.
func (r Rereads) WithRebuild(stableName string, b Rebuild) Rereads {
	r.Rebuilt = with(r.Rebuilt, stableName, b)
	return r
}

// WithMisses returns a copy of r that records what an operator lacks after its last rebuild.
func (r Rereads) WithMisses(stableName string, m Misses) Rereads {
	r.Missed = with(r.Missed, stableName, m)
	return r
}

// WithRewind returns a copy of r in which a partition has been moved back. Beyond maxRewinds it merges the two oldest
// rewinds, which refuses more letters rather than count any record twice.
func (r Rereads) WithRewind(split string, to Rewind) Rereads {
	further := slices.DeleteFunc(slices.Clone(r.Rewound[split]), func(w Rewind) bool { return w.Offset >= to.Offset })
	for len(further) >= maxRewinds {
		further[1].Offset = further[0].Offset
		further = further[1:]
	}
	r.Rewound = with(r.Rewound, split, append(further, to))
	return r
}

func with[V any](m map[string]V, key string, value V) map[string]V {
	c := map[string]V{key: value}
	for k, v := range m {
		if k != key {
			c[k] = v
		}
	}
	return c
}

// ReadAgain reports whether a rewind has made the whole pipeline read a record again since the record failed in the
// epoch failedIn, or is about to.
func (r Rereads) ReadAgain(at Place, failedIn uint64) bool {
	return slices.ContainsFunc(r.Rewound[at.Split], func(w Rewind) bool { return failedIn < w.Epoch && at.Offset >= w.Offset })
}

// RewoundSince reports whether any input was read again after an epoch.
func (r Rereads) RewoundSince(epoch uint64) bool {
	for _, rewinds := range r.Rewound {
		if slices.ContainsFunc(rewinds, func(w Rewind) bool { return epoch < w.Epoch }) {
			return true
		}
	}
	return false
}

// rebuilt reports whether an operator may have received a request's record from a later rebuild. Even the version in
// which the record failed can succeed in a rebuild, once a service is repaired. The record is assumed to have failed
// again only if that same version has rebuilt the operator without recording Misses.
func (r Rereads) rebuilt(stableName string, q *Request) bool {
	b, ok := r.Rebuilt[stableName]
	_, recorded := r.Missed[stableName]
	return ok && q.Epoch < b.Epoch && (recorded || q.Version != b.Version)
}
