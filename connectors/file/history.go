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
//	version  forgotten  count  ends
//	1 byte   8          8      81 bytes each: a position without digest and past
type history struct {
	ends      []position // where each file was left, oldest first
	forgotten int64      // lines of files that are no longer listed
}

const (
	historyVersion = 4
	historyFixed   = 1 + 2*8
	endBytes       = positionFixed + identityBytes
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
		h.forgotten += h.ends[0].lines()
		h.ends = h.ends[1:]
	}
}

// prepend returns an encoded position with the history in front.
func (h history) prepend(pos []byte) []byte {
	if len(h.ends) == 0 && h.forgotten == 0 {
		return pos
	}
	b := append(make([]byte, 0, historyFixed+len(h.ends)*endBytes+len(pos)), historyVersion)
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
	if len(b) >= historyFixed && b[0] == historyVersion {
		b = b[1:]
		h.forgotten = int64(next(&b))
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
