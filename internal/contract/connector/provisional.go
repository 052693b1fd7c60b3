package connector

import "strconv"

// ProvisionalHeader is on the records that v0.4.0 and earlier releases wrote for open windows. It holds the hash under
// which the sink's ledger knows the row. The run that finds the row outdated publishes that hash, and queries then leave
// the record out.
const ProvisionalHeader = "millrace-provisional"

// ParseProvisional returns the hash in a header's value.
func ParseProvisional(value string) (hash uint64, ok bool) {
	hash, err := strconv.ParseUint(value, 16, 64)
	return hash, err == nil
}

// ProvisionalRows are the equal rows with one hash.
type ProvisionalRows struct{ Hash, Count uint64 }
