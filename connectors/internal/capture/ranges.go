package capture

import (
	"encoding/json"
	"slices"
	"unicode/utf8"
)

// Place is a place in a database's log, between two transactions.
type Place[P any] interface {
	// Covers reports whether every transaction before the other place is also before this one.
	Covers(P) bool
}

// Ranges records how a table's snapshot was read. It is part of a position, and is never modified.
//
// A snapshot ends with its connection. The next session takes a later one for the remaining keys, so the
// table is read in ranges, each as of its own place in the log:
//
//  1. The stream starts at the first range's place.
//  2. A change that committed before the place of its key's range is already in that range, and is dropped.
//  3. The places ascend with the keys, so one comparison decides that. The server makes it, since only it knows their order.
type Ranges[P Place[P]] []Range[P]

// Range holds the keys after the previous range's, up to Last. The final range has no Last.
type Range[P any] struct {
	Last Key `json:"last,omitempty"`
	At   P   `json:"lsn"`
}

// Extend adds that the snapshot at a place has been read up to a key, or with nil to its end.
func (r Ranges[P]) Extend(at P, last Key) Ranges[P] {
	if n := len(r); n > 0 && r[n-1].At.Covers(at) {
		r = r[:n-1]
	}
	return append(slices.Clip(r), Range[P]{last, at})
}

// Last returns the key after which an unfinished snapshot continues, if any.
func (r Ranges[P]) Last() Key {
	if len(r) == 0 {
		return nil
	}
	return r[len(r)-1].Last
}

// LastWithout returns the highest key that was read without the changes of a transaction, or nil if that is true of
// all keys. has reports whether a place follows the transaction.
func (r Ranges[P]) LastWithout(has func(P) bool) (last Key) {
	for _, each := range r {
		if !has(each.At) {
			last = each.Last
		}
	}
	return last
}

// AheadOf returns nil if the snapshot is finished and a stream at the place has passed it, and otherwise r.
func (r Ranges[P]) AheadOf(stream P) Ranges[P] {
	if len(r) > 0 && r.Last() == nil && stream.Covers(r[len(r)-1].At) {
		return nil
	}
	return r
}

// Cut replaces each place, after the server has lost the end of its log.
func (r Ranges[P]) Cut(to func(P) P) Ranges[P] {
	r = slices.Clone(r)
	for i := range r {
		r[i].At = to(r[i].At)
	}
	return r
}

// Key is the values of a key. As JSON each is a string, or if that would change it, an object with its bytes.
type Key []string

type rawText struct {
	Bytes []byte `json:"bytes"`
}

// MarshalJSON implements json.Marshaler.
func (k Key) MarshalJSON() ([]byte, error) {
	values := make([]any, len(k))
	for i, text := range k {
		values[i] = text
		if !utf8.ValidString(text) {
			values[i] = rawText{[]byte(text)}
		}
	}
	return json.Marshal(values)
}

// UnmarshalJSON implements json.Unmarshaler.
func (k *Key) UnmarshalJSON(data []byte) error {
	var values []json.RawMessage
	err := json.Unmarshal(data, &values)
	for i := 0; i < len(values) && err == nil; i++ {
		var text string
		if json.Unmarshal(values[i], &text) != nil {
			var raw rawText
			err = json.Unmarshal(values[i], &raw)
			text = string(raw.Bytes)
		}
		*k = append(*k, text)
	}
	return err
}
