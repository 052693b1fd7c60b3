package file

import (
	"errors"
	"maps"
	"os"
	"slices"

	"github.com/millrace/millrace/connectors"
)

// returned is a forgotten file that is back, as it was when the summary recognized it.
type returned struct {
	file identity
	end  int64 // of its content; 0 if it is compressed, since listing would have to read all of it
}

// noteReturned finds such files, and remembers them until their splits have committed a position.
func (s *source) noteReturned(matches []match) {
	if len(s.summary.hashes) == 0 && len(s.returned) == 0 {
		return
	}
	committed, _ := s.progress()
	back, folders := map[string]returned{}, s.folders()
	for path, r := range s.returned {
		if !committed.isUnread(path) {
			continue
		}
		if _, ok := folders(path).find(path, r.file); ok {
			back[path] = r
		}
	}
	hashes := slices.Sorted(slices.Values(s.summary.hashes))
	var news []string
	for _, m := range matches {
		if _, known := back[m.path]; known || !committed.isUnread(m.path) {
			continue
		}
		if r, ok := recognize(m, hashes); ok {
			back[m.path] = r
			news = append(news, m.path)
		}
	}
	if len(news) > 0 {
		s.logger.Warn("files that were deleted are back, and their rows are not read again; to read one again, copy it to a new name", "files", len(news), "file", news[0])
	}
	if len(back) > 0 {
		committed = maps.Clone(committed)
	}
	for path, r := range back { // the split keeps its file if that is rotated before its turn
		committed[path] = position{file: r.file}.bytes()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = committed
	s.returned = back
}

// isUnread reports whether no text precedes the position of a split.
func (p positions) isUnread(split string) bool {
	h, at, _ := parseCommitted(p[split])
	return at.isStart() && len(h.ends) == 0
}

// recognize looks for a match among the sorted hashes of a summary.
func recognize(m match, hashes []uint64) (r returned, ok bool) {
	name := hashOfFile(m.path, m.mtime(), 0)
	if i, _ := slices.BinarySearch(hashes, name); i == len(hashes) || hashes[i]&^contentBits != name {
		return r, false
	}
	in, err := openInput(m.path)
	if err != nil {
		return r, false
	}
	defer in.Close()
	if _, plain := in.content.(*os.File); plain {
		r.end = m.size
		r.file, ok = identify(in, m.size)
	} else {
		r.file, ok = identifyHead(in)
	}
	r.file.inode = m.inode
	r.file.birthTime = in.birthTime
	r.file.mtime = m.mtime()
	_, found := slices.BinarySearch(hashes, hashOfFile(m.path, m.mtime(), r.file.head))
	return r, ok && found
}

// identifyHead computes the identity of up to headBytes of a file.
func identifyHead(in *input) (identity, bool) {
	n, _ := in.ReadAt(make([]byte, headBytes), 0) // most errors are its end
	return identify(in, int64(n))
}

// skipReturned returns the position at which the split's file was forgotten, or start if it was not. It reads the
// text, since the summary has no line numbers.
func (s *source) skipReturned(split string, start position) (position, error) {
	s.mu.Lock()
	back, ok := s.returned[split]
	s.mu.Unlock()
	if !ok {
		return start, nil
	}
	path, ok := s.folderOf(split).find(split, back.file)
	if !ok {
		return start, nil
	}
	in, err := openInput(path)
	if isMissing(err) { // it was rotated just now
		err = connectors.Transient(errReplaced)
	}
	if err != nil {
		return start, err
	}
	in.limit = back.end
	alone := &source{sourceOptions: s.sourceOptions, logger: s.logger}
	alone.follow = false
	r := &reader{source: alone, path: split, textReader: textReader{in: in, shrink: shrinkFor(s.splits.Load())}, finding: true}
	defer r.Close()
	if err = r.newDecoder(); err == nil {
		err = r.begin(in, position{})
	}
	for more := true; more && err == nil; {
		_, _, more, err = r.line()
	}
	if errors.Is(err, errReplaced) {
		err = connectors.Transient(err)
	}
	if err != nil {
		return start, err
	}
	return parsePosition(r.position())
}
