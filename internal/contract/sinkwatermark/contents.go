package sinkwatermark

import (
	"bytes"
	"net/url"
	"strings"
)

// ContentsHeader is the name of the header that holds the Contents of a batch that has no Header.
const ContentsHeader = "millrace-contents"

// Contents tells a topic's readers whether a batch holds a stream or the changes of a table. It is "stream", or
// "table:FORMAT:COLUMN,..." with the format and the escaped columns of the records' keys. It is "" if unknown.
type Contents string

const (
	// Stream is the Contents of a stream.
	Stream Contents = "stream"
	// SomeTable is the Contents of a table whose key is unknown.
	SomeTable Contents = "table"
)

// TextKeys is the format of keys that a sink without key_format writes.
const TextKeys = "text"

// TableOf returns the Contents of a table.
func TableOf(keyFormat string, key []string) Contents {
	escaped := make([]string, len(key))
	for i, column := range key {
		escaped[i] = url.QueryEscape(column)
	}
	return SomeTable + Contents(":"+keyFormat+":"+strings.Join(escaped, ","))
}

// ContentsIn returns the Contents that a record's header states, or "" for any other header.
func ContentsIn(name, value []byte) Contents {
	value = bytes.TrimPrefix(value, []byte("+")) // it repeats the header of a batch that was split
	switch string(name) {
	case ContentsHeader:
		return Contents(value)
	case Header:
		if header, ok := ParseHeaderValue(value); ok {
			return header.Holds()
		}
	}
	return ""
}

// IsTable reports whether the records are a table's changes.
func (c Contents) IsTable() bool { return strings.HasPrefix(string(c), string(SomeTable)) }

// Key returns the format and the columns of a table's keys. The format is "" if they are unknown.
func (c Contents) Key() (format string, columns []string) {
	parts := strings.Split(string(c), ":")
	if len(parts) < 3 || !c.IsTable() {
		return "", nil
	}
	if parts[2] == "" {
		return parts[1], nil
	}
	for escaped := range strings.SplitSeq(parts[2], ",") {
		column, err := url.QueryUnescape(escaped)
		if err != nil {
			return "", nil
		}
		columns = append(columns, column)
	}
	return parts[1], columns
}

// Then returns what a reader knows once it has also seen the Contents next. A topic that has had a table's changes
// stays a table's topic.
func (c Contents) Then(next Contents) Contents {
	if next == "" || c.IsTable() && (!next.IsTable() || next == SomeTable) {
		return c
	}
	return next
}

// Holds returns the Contents of the header, or else what its flags imply.
func (t HeaderValue) Holds() Contents {
	switch flags := t.Order.Flags; {
	case t.Contents != "":
		return t.Contents
	case flags&Table == 0:
		return Stream
	case t.Rewind != 0 && t.Order.Time == 0 && flags&Refresh == 0: // after a rewind, a stream without a watermark has the flag too
		return ""
	}
	return SomeTable
}
