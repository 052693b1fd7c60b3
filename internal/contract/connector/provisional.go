package connector

import "strconv"

// This file defines the header on the records of an end-of-input flush, whose rows a later run may outdate.
// The header holds the hash under which the sink's ledger knows the row. The run that finds the row outdated
// publishes that hash, and queries then leave the record out.

// ProvisionalHeader is the header's name.
const ProvisionalHeader = "millrace-provisional"

// ProvisionalSink is a sink that can write the header.
type ProvisionalSink interface {
	// MarkProvisional gives the rows of the following calls of Write these hashes, by row number. nil ends that.
	MarkProvisional(hashes []uint64)
}

// AppendProvisional appends the header's value for a hash.
func AppendProvisional(dst []byte, hash uint64) []byte { return strconv.AppendUint(dst, hash, 16) }

// ParseProvisional returns the hash in a header's value.
func ParseProvisional(value string) (hash uint64, ok bool) {
	hash, err := strconv.ParseUint(value, 16, 64)
	return hash, err == nil
}

// ProvisionalRows are the equal rows with one hash.
type ProvisionalRows struct{ Hash, Count uint64 }
