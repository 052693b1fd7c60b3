package statekey

import "github.com/millrace/millrace/statestore"

// Prefix builds spans like statestore.Prefixed, but reuses its memory.
type Prefix struct{ end []byte }

// Of returns the span of the first limit keys of a partition that begin with prefix; 0 is no limit.
// It is valid until the next call, and while prefix is unchanged.
func (p *Prefix) Of(partition int32, prefix []byte, limit int) statestore.Span {
	span := statestore.Span{Partition: partition, From: prefix, Limit: limit}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			p.end = append(append(p.end[:0], prefix[:i]...), prefix[i]+1)
			span.To = p.end
			break
		}
	}
	return span
}
