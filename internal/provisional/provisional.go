// Package provisional defines the header on the records of an end-of-input flush, whose rows a later run may outdate.
// The header holds the hash under which the sink's ledger knows the row. The run that finds the row outdated
// publishes that hash, and queries then leave the record out.
package provisional

import "strconv"

// Header is the header's name.
const Header = "millrace-provisional"

// Tagger is a sink that can write the header.
type Tagger interface {
	// Tag gives the rows of the following calls of Write these hashes, by row number. nil ends that.
	Tag(hashes []uint64)
}

// AppendTag appends the header's value for a hash.
func AppendTag(dst []byte, hash uint64) []byte { return strconv.AppendUint(dst, hash, 16) }

// ParseTag returns the hash in a header's value.
func ParseTag(value string) (hash uint64, ok bool) {
	hash, err := strconv.ParseUint(value, 16, 64)
	return hash, err == nil
}

// Rows are the equal rows with one hash.
type Rows struct{ Hash, Count uint64 }
