package postgres

import (
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf8"
)

// lsn is a place in the server's write-ahead log. As JSON it is a number, which is what subtracting 0/0 gives in SQL.
type lsn uint64

// parseLSN returns 0 for null.
func parseLSN(text string) lsn {
	var high, low uint32
	_, _ = fmt.Sscanf(text, "%X/%X", &high, &low)
	return lsn(high)<<32 | lsn(low)
}

func (l lsn) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

const positionVersion = 1

// position is where a session resumes. It is stored as JSON, and its slices and maps are never modified.
//
// A row's own LSN would not do: rows share one, and transactions arrive in the order of their commits. So
// the stream's position is the end of a transaction, and a count of the next one's changes.
//
// A snapshot ends with its connection. The next session takes a later one for the remaining keys, so the
// table is read in ranges, each as of its own LSN:
//
//  1. The stream starts at the first range's LSN.
//  2. A change that committed before the LSN of its key's range is already in that range, and is dropped.
//  3. The LSNs ascend with the keys, so one comparison decides that; see lastKeyBefore.
type position struct {
	Version int    `json:"version"`
	Origin  origin `json:"origin"`
	Offset  int64  `json:"offset"`         // of the next row
	Time    int64  `json:"time,omitempty"` // the latest of any row

	LSN     lsn   `json:"lsn"`               // every transaction that committed before it has been read
	Commit  lsn   `json:"commit,omitempty"`  // of the transaction that has been read in part
	Changes int64 `json:"changes,omitempty"` // how many of its changes

	Snapshot bool             `json:"snapshot,omitempty"` // it is unfinished
	Ranges   []keyRange       `json:"ranges,omitempty"`   // until the stream has passed them
	Unkeyed  *unkeyedSnapshot `json:"unkeyed,omitempty"`  // in place of Ranges, while it is unfinished

	Padding padding `json:"padding,omitempty"`
}

// keyRange holds the primary keys after the previous range's, up to Last. The final range has no Last.
type keyRange struct {
	Last keyTexts `json:"last,omitempty"`
	LSN  lsn      `json:"lsn"`
}

// keyTexts is the values of a key. As JSON each is a string, or if that would change it, an object with its bytes.
type keyTexts []string

type rawText struct {
	Bytes []byte `json:"bytes"`
}

// MarshalJSON implements json.Marshaler.
func (k keyTexts) MarshalJSON() ([]byte, error) {
	values := make([]any, len(k))
	for i, text := range k {
		if values[i] = text; !utf8.ValidString(text) {
			values[i] = rawText{[]byte(text)}
		}
	}
	return json.Marshal(values)
}

// UnmarshalJSON implements json.Unmarshaler.
func (k *keyTexts) UnmarshalJSON(data []byte) error {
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

// origin identifies what a position refers to. The server reports no error if any of it is replaced.
type origin struct {
	System      string            `json:"system"`
	Timeline    int64             `json:"timeline"`
	Slot        string            `json:"slot"`
	Table       uint32            `json:"table"`
	Publication string            `json:"publication"` // see publication.Identity
	Columns     map[string]string `json:"columns"`     // see columnIdentity
	Key         []string          `json:"key"`         // the primary key
}

// decodePosition returns the zero position for nil.
func decodePosition(data []byte) (p position, err error) {
	if data == nil {
		return p, nil
	}
	if err := json.Unmarshal(data, &p); err != nil || p.Version != positionVersion {
		return p, fmt.Errorf("the position is damaged, or was written by another connector or a later version: %.100q", data)
	}
	return p, nil
}

// encode returns nil for the zero position.
func (p position) encode() []byte {
	if !p.started() {
		return nil
	}
	data, _ := json.Marshal(p) // it holds only strings and numbers
	return data
}

func (p position) started() bool { return p.Version != 0 }

// reach returns the highest LSN whose effects have been read.
func (p position) reach() lsn {
	reach := max(p.LSN, p.Commit)
	for _, r := range p.Ranges {
		reach = max(reach, r.LSN)
	}
	return reach
}

// extend records that the snapshot at an LSN has been read up to a key, or with nil to its end.
func (p *position) extend(at lsn, last []string) {
	ranges := p.Ranges
	if n := len(ranges); n > 0 && ranges[n-1].LSN == at {
		ranges = ranges[:n-1]
	}
	p.Ranges, p.Snapshot = append(slices.Clip(ranges), keyRange{last, at}), last != nil
}

// lastKeyBefore returns the highest key that the snapshot has read without the changes of a commit, or nil if
// that is true of all keys.
func (p position) lastKeyBefore(commit lsn) (last []string) {
	for _, r := range p.Ranges {
		if r.LSN <= commit {
			last = r.Last
		}
	}
	return last
}

// dropPassedRanges forgets the ranges once they can exclude no further change.
func (p *position) dropPassedRanges() {
	if n := len(p.Ranges); n > 0 && !p.Snapshot && p.LSN >= p.Ranges[n-1].LSN {
		p.Ranges = nil
	}
}
