package file

import (
	"encoding/binary"
	"fmt"
)

// history lists the files that a split has left behind, so that a replay reads exactly those.
// Names cannot tell: app.log.2 may be older than the pipeline, and app.log.1 may have gained
// lines after the reader left it.
//
// A history that is not empty precedes the split's position:
//
//	version  unlisted  forgotten  count  ends
//	1 byte   8         8          8      81 bytes each: a position without digest and past
//
// Up to v0.3.0 it had version 4, which lacks unlisted.
type history struct {
	ends      []position // where each file was left, oldest first
	unlisted  int64      // the files before those
	forgotten int64      // the lines of the unlisted files
}

const (
	historyVersion   = 8
	uncountedVersion = 4
	historyFixed     = 1 + 3*8
	endBytes         = positionFixed + identityBytes
)

// Every epoch commits the history, so it lists only as many files as log rotation keeps, plus
// spareHistory that may be restored from an archive. maxHistory bounds it to about 10 KiB.
const (
	spareHistory = 4
	maxHistory   = 128
)

// add records that reading of a file stopped at end. kept is the number of rotated files on disk.
func (h *history) add(end position, kept int) {
	if end.isStart() {
		return
	}
	end.past, end.digest = nil, digest{}
	h.ends = append(h.ends, end)
	for len(h.ends) > min(kept+spareHistory, maxHistory) {
		h.forget(h.ends[0])
		h.ends = h.ends[1:]
	}
}

// forget counts a file that was read up to end, and is not listed.
func (h *history) forget(end position) {
	h.unlisted++
	h.forgotten += end.lines()
}

// files returns how many files the split has left behind.
func (h history) files() int64 { return h.unlisted + int64(len(h.ends)) }

// prepend returns an encoded position with the history in front.
func (h history) prepend(pos []byte) []byte {
	if h.files() == 0 {
		return pos
	}
	b := append(make([]byte, 0, historyFixed+len(h.ends)*endBytes+len(pos)), historyVersion)
	b = binary.BigEndian.AppendUint64(b, uint64(h.unlisted))
	b = binary.BigEndian.AppendUint64(b, uint64(h.forgotten))
	b = binary.BigEndian.AppendUint64(b, uint64(len(h.ends)))
	for _, end := range h.ends {
		b = end.append(b)
	}
	return append(b, pos...)
}

// positions holds valid positions by split. They stay encoded, since the engine holds the same bytes.
type positions map[string][]byte

func (p positions) of(split string) position {
	_, at, _ := parseCommitted(p[split])
	return at
}

// parseCommitted decodes what a reader reports as its position.
func parseCommitted(b []byte) (h history, at position, err error) {
	_, b = cutNumber(b)
	counted := len(b) >= historyFixed && b[0] == historyVersion
	if counted || len(b) >= historyFixed-8 && b[0] == uncountedVersion {
		b = b[1:]
		if counted {
			h.unlisted = int64(next(&b))
		}
		if h.forgotten = int64(next(&b)); h.forgotten > 0 {
			h.unlisted = max(h.unlisted, 1)
		}
		count := next(&b)
		if count > uint64(len(b)/endBytes) {
			return h, at, fmt.Errorf("position lists %d earlier files in %d bytes", count, len(b))
		}
		for range count {
			end, err := parsePosition(b[:endBytes])
			if err != nil {
				return h, at, err
			}
			h.ends, b = append(h.ends, end), b[endBytes:]
		}
	}
	at, err = parsePosition(b)
	return h, at, err
}
