package file

import (
	"errors"
	"maps"

	"github.com/millrace/millrace/connectors"
)

// noteReturned finds the forgotten files that are back, and remembers them until their splits have committed a position.
func (s *source) noteReturned(matches []match) {
	if len(s.summary.prints) == 0 && len(s.returned) == 0 {
		return
	}
	committed, _ := s.progress()
	back, folders := map[string]identity{}, s.folders()
	for path, r := range s.returned {
		if !committed.isUnread(path) {
			continue
		}
		if _, ok := folders(path).find(path, r); ok {
			back[path] = r
		}
	}
	s.setReturned(back)
	back = maps.Clone(back)
	prints := s.summary.byPath()
	var news []string
	var holders map[string]string
	for _, m := range matches {
		if _, known := back[m.path]; known || !committed.isUnread(m.path) {
			continue
		}
		name := hashOfPath(m.path)
		p, ok := prints[name]
		if !ok {
			p, ok = prints[name^compressedBit]
		}
		if !ok {
			continue
		}
		if holders == nil {
			holders = s.holdersOf(matches, folders)
		}
		if holders[m.path] != "" || s.isCopy(m, matches) || s.isDecompressed(m, matches, holders) {
			continue // it came back earlier, under another name
		}
		if r, ok := recognize(m, p); ok {
			back[m.path] = r
			news = append(news, m.path)
		}
	}
	if len(news) > 0 {
		s.logger.Warn("files that were deleted are back, and their rows are not read again; to read one again, copy it to a new name", "files", len(news), "file", news[0])
	}
	s.setReturned(back)
}

// setReturned publishes the returned files, which the caller must not change afterwards.
func (s *source) setReturned(back map[string]identity) {
	committed, _ := s.progress()
	if len(back) > 0 {
		committed = maps.Clone(committed)
	}
	for path, r := range back { // the split keeps its file if that is rotated before its turn
		committed[path] = position{file: r}.bytes()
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

// recognize returns the identity of the text of a fingerprint, if the match starts with it.
func recognize(m match, p fingerprint) (id identity, ok bool) {
	in, err := openInput(m.path)
	if err != nil {
		return id, false
	}
	defer in.Close()
	id, ok = identify(in, p.length)
	id.inode = m.inode
	id.birthTime = in.birthTime
	id.mtime = m.mtime()
	return id, ok && hashOfText(id) == p.hash&contentBits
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
	path, ok := s.folderOf(split).find(split, back)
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
	in.limit = back.read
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
