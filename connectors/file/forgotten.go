package file

import (
	"cmp"
	"encoding/binary"
	"os"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/textform"
)

// The position of a file that is gone is forgotten, or a pattern would collect them for ever. But a file can come
// back, and must not be read twice. So:
//
//  1. A file is deleted if its folder shows that. Any other is only absent: its volume may not be mounted.
//  2. The newest of each kind keep their positions, and so do all absent ones while the pattern matches nothing.
//  3. A summary counts the lines of the others, for replays, and recognizes the last of them by path and content.
//  4. A file that it recognizes gets a position again, at its end.
const (
	keptDeleted = 32
	keptAbsent  = 10_000
	// forgetAtOnce is the least number that is worth writing the summary again.
	forgetAtOnce = 32
	maxSummed    = 10_000
)

// summary stands for the files that a source has forgotten. It is committed as a position, after nextNumber:
//
//	version  files  lines  prints
//	1 byte   8      8      16 each
type summary struct {
	nextNumber   int32 // above the numbers of their splits
	files, lines int64
	prints       []fingerprint // of up to maxSummed files that were read to their ends, oldest first
}

// fingerprint recognizes the text that was read at a path.
type fingerprint struct {
	hash   uint64 // the path in the upper bits, which spare opening most files, and the text in contentBits
	length int64
}

const summaryVersion = 5

func parseSummary(b []byte) (s summary, ok bool) {
	number, b := cutNumber(b)
	if len(b) < 17 || len(b)%16 != 1 || b[0] != summaryVersion {
		return s, false
	}
	b = b[1:]
	s.files = int64(next(&b))
	s.lines = int64(next(&b))
	s.nextNumber = number
	if number == noNumber {
		s.nextNumber = int32(s.files)
	}
	for len(b) > 0 {
		s.prints = append(s.prints, fingerprint{next(&b), int64(next(&b))})
	}
	return s, true
}

func (s summary) bytes() []byte {
	b := binary.BigEndian.AppendUint64([]byte{summaryVersion}, uint64(s.files))
	b = binary.BigEndian.AppendUint64(b, uint64(s.lines))
	for _, p := range s.prints[max(0, len(s.prints)-maxSummed):] {
		b = binary.BigEndian.AppendUint64(b, p.hash)
		b = binary.BigEndian.AppendUint64(b, uint64(p.length))
	}
	return prependNumber(s.nextNumber, b)
}

// add counts the files that a split has read up to a position, unless they were forgotten before. counted is from byPath.
func (s *summary) add(path string, position []byte, counted map[uint64]fingerprint) {
	h, at, _ := parseCommitted(position) // byPath has parsed it
	if at.isEnd() && !at.isStart() {
		p := fingerprint{hashOfPath(path) | hashOfText(at.file), at.file.read}
		s.prints = append(s.prints, p)
		if counted[hashOfPath(path)] == p && len(h.ends) == 0 {
			return
		}
	}
	s.files++
	s.lines += h.forgotten + at.lines()
	for _, end := range h.ends {
		s.lines += end.lines()
	}
}

// byPath returns the newest fingerprint for each hashOfPath.
func (s summary) byPath() map[uint64]fingerprint {
	prints := make(map[uint64]fingerprint, len(s.prints))
	for _, p := range s.prints {
		prints[p.hash&^contentBits] = p
	}
	return prints
}

const (
	contentBits   = 1<<24 - 1
	compressedBit = 1 << 24 // in which alone the hashes of a.log and a.log.gz differ
)

func hashOfPath(path string) uint64 {
	hash := xxh3.HashString(textform.TrimCompressedExt(path)) &^ (compressedBit | contentBits)
	if isCompressedName(path) {
		hash |= compressedBit
	}
	return hash
}

func hashOfText(id identity) uint64 { return (id.head ^ id.tail>>32) & contentBits }

// findGone chooses the splits to forget among those that have no file left.
func (s *source) findGone(missing []string, anyMatch bool, folders func(string) *folder) {
	committed, _ := s.progress()
	since := make(map[string]time.Time, len(missing))
	var deleted, absent []string
	for _, path := range missing {
		since[path] = cmp.Or(s.missingSince[path], time.Now())
		switch _, err := os.Lstat(path); {
		case !isMissing(err) || s.follow && time.Since(since[path]) < goneAfter:
		case folders(path).showsDeletion(committed.of(path).file):
			deleted = append(deleted, path)
		case anyMatch:
			absent = append(absent, path)
		}
	}
	oldest := func(paths []string, kept int) []string {
		slices.SortFunc(paths, func(a, b string) int {
			return cmp.Or(cmp.Compare(committed.of(a).file.mtime, committed.of(b).file.mtime), cmp.Compare(a, b))
		})
		return paths[:max(0, len(paths)-kept)]
	}
	s.missingSince = since
	s.gone = append(oldest(deleted, keptDeleted), oldest(absent, keptAbsent)...)
}

// showsDeletion reports whether a file that the folder lacks was deleted from it. An empty folder can also be a mount
// point, unless it is older than the file and has changed since.
func (f *folder) showsDeletion(file identity) bool {
	if len(f.list()) > 0 {
		return true
	}
	dir, err := os.Open(f.dir)
	if err != nil {
		return false
	}
	defer dir.Close()
	info, err := dir.Stat()
	created := birthTime(dir)
	return err == nil && created != 0 && created <= file.birthTime && file.birthTime < info.ModTime().UnixMicro()
}

// Gone returns the splits that the engine can forget after the last call of Splits, and the summary that replaces them.
func (s *source) Gone() (splits []string, position []byte) {
	if len(s.gone) < forgetAtOnce {
		return nil, nil
	}
	committed, _ := s.progress()
	all := s.summary
	all.prints = slices.Clone(all.prints)
	counted := all.byPath()
	for _, path := range s.gone {
		all.add(path, committed[path], counted)
		s.kept.forget(path) // without a position it would be read again
		id := s.names.idOf(path)
		all.nextNumber = max(all.nextNumber, s.numberOf(connectors.Split{ID: id})+1)
		splits = append(splits, id)
	}
	return splits, all.bytes()
}
