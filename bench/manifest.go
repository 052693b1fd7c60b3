package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/record"
)

// No metric counts compactions, so the benchmark reads them from Pebble's MANIFEST, a log of edits to the list of
// files. Pebble's own decoder is internal; these are the tags of its version_edit.go that a state store writes.
const (
	tagComparator     = 1
	tagLogNumber      = 2
	tagNextFileNumber = 3
	tagLastSequence   = 4
	tagDeletedFile    = 6
	tagNewFile2       = 100
	tagNewFile4       = 103
	tagEndOfFile      = 1 // ends the optional fields of tagNewFile4
)

// levelFile is a file in a level of the database.
type levelFile struct{ level, number uint64 }

// edit is a record of a manifest.
type edit struct {
	deleted []levelFile
	added   map[levelFile]uint64 // with their sizes
}

// baseCompactions returns how often the edits of a manifest have merged level 0 into the base level. Pebble does that
// for one range of keys at a time, so each of its compactions counts by its share of the bytes in the two levels.
func baseCompactions(manifest io.Reader) (count float64, err error) {
	sizes := map[levelFile]uint64{}
	var levels [7]uint64
	for records := record.NewReader(manifest, 0); ; {
		var text []byte
		next, err := records.Next()
		if err == nil {
			text, err = io.ReadAll(next)
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF || record.IsInvalidRecord(err) {
			return count, nil // the last record may be half written
		}
		if err != nil {
			return 0, err
		}
		e, err := decodeEdit(text)
		if err != nil {
			return 0, err
		}
		before, merged := levels, uint64(0)
		for _, f := range e.deleted {
			merged += sizes[f]
			levels[f.level] -= sizes[f]
		}
		base := uint64(0)
		for f, size := range e.added {
			if _, moved := sizes[levelFile{0, f.number}]; !moved {
				base = f.level
			}
			sizes[f] = size
			levels[f.level] += size
		}
		if base > 0 && levels[0] < before[0] {
			count += float64(merged) / float64(before[0]+before[base])
		}
	}
}

func decodeEdit(text []byte) (e edit, err error) {
	in := bytes.NewBuffer(text)
	number := func() (n uint64) {
		if err == nil {
			n, err = binary.ReadUvarint(in)
		}
		return n
	}
	skipBytes := func() { in.Next(int(number())) }
	e.added = map[levelFile]uint64{}
	for err == nil && in.Len() > 0 {
		switch tag := number(); tag {
		case tagComparator:
			skipBytes()
		case tagLogNumber, tagNextFileNumber, tagLastSequence:
			number()
		case tagDeletedFile:
			e.deleted = append(e.deleted, levelFile{number(), number()})
		case tagNewFile2, tagNewFile4:
			f := levelFile{number(), number()}
			e.added[f] = number()
			skipBytes() // the smallest key
			skipBytes() // the largest key
			number()    // the smallest sequence number
			number()    // the largest sequence number
			for tag == tagNewFile4 && err == nil && number() != tagEndOfFile {
				skipBytes()
			}
		default:
			return e, fmt.Errorf("tag %d of Pebble's manifest is unknown: add it to decodeEdit", tag)
		}
	}
	return e, err
}
