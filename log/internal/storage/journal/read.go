package journal

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Entry locates one append in the journal, for replay.
type Entry struct {
	file        vfs.File
	pos         int64
	size        int
	Base        int64 // log end before the append
	End         int64 // log end after it
	InLastRound bool  // the last round may not have completed
}

// Read returns the entry's batches.
func (e *Entry) Read() ([]byte, error) {
	b := make([]byte, e.size)
	if n, err := e.file.ReadAt(b, e.pos); n < len(b) {
		return nil, fmt.Errorf("read %s: %w", e.file.Name(), err)
	}
	return b, nil
}

// Contents holds the entries to replay, by log. It must be closed.
type Contents struct {
	dir     string
	files   []vfs.File
	salt    [8]byte
	records []storedRecord
	Logs    map[Key][]Entry
}

// storedRecord locates an intact record.
type storedRecord struct {
	recordHead
	file vfs.File
	pos  int64 // of its payload
}

// Rounds returns the number of intact records found.
func (j *Contents) Rounds() int { return len(j.records) }

// Close closes the files; the entries can no longer be read.
func (j *Contents) Close() {
	for _, f := range j.files {
		_ = f.Close() // read-only
	}
}

// Read returns the entries to replay in a data directory. It tolerates what a crash can
// leave: a torn or missing last record, and unfinished files. Anything else affects
// acknowledged data and returns segment.ErrDamaged or segment.ErrNewer.
func Read(fsys vfs.FS, dir string) (*Contents, error) {
	j := &Contents{dir: dir, Logs: map[Key][]Entry{}}
	names, err := fsys.List(dir + "/" + Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if strings.HasSuffix(name, vfs.TempSuffix) {
			continue
		}
		if _, err := strconv.ParseUint(name, 10, 32); err != nil || len(name) != 6 {
			j.Close()
			return nil, fmt.Errorf("%q in the journal: %w", name, segment.ErrNewer)
		}
		if err = j.readFile(fsys, name); err != nil {
			break
		}
	}
	if err == nil {
		err = j.order()
	}
	if err != nil {
		j.Close()
		return nil, err
	}
	return j, nil
}

// readFile collects a file's intact records. It tries every page, so it also finds those
// after a damaged record.
func (j *Contents) readFile(fsys vfs.FS, name string) error {
	f, err := fsys.Open(j.dir + "/" + Dir + "/" + name)
	if err != nil {
		return err
	}
	j.files = append(j.files, f)
	size, err := f.Size()
	if err != nil {
		return err
	}
	page := make([]byte, PageSize)
	if n, err := f.ReadAt(page, 0); err != nil && err != io.EOF {
		return err
	} else {
		page = page[:n]
	}
	salt, want, err := decodeJournalHeader(page)
	switch {
	case err != nil:
		return fmt.Errorf("%s/%s: %w", Dir, name, err)
	case want != size:
		return fmt.Errorf("%w: %s/%s has %d bytes of %d", segment.ErrDamaged, Dir, name, size, want)
	case len(j.files) > 1 && salt != j.salt:
		return fmt.Errorf("%w: %s/%s belongs to a different journal than the preceding files", segment.ErrDamaged, Dir, name)
	}
	j.salt = salt
	return j.scan(f, size)
}

func (j *Contents) scan(f vfs.File, size int64) error {
	page, buf := make([]byte, PageSize), []byte(nil)
	for pos := int64(PageSize); pos < size; {
		n, err := f.ReadAt(page[:min(PageSize, size-pos)], pos)
		if err != nil && err != io.EOF {
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		h, ok := parseRecordHead(page[:n], j.salt, size-pos)
		if !ok {
			pos += PageSize
			continue
		}
		buf = slices.Grow(buf[:0], recordHeader+int(h.length))[:recordHeader+int(h.length)]
		if n, err := f.ReadAt(buf, pos); n < len(buf) {
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		if !checksumMatches(buf) {
			pos += PageSize
			continue
		}
		j.records = append(j.records, storedRecord{h, f, pos + recordHeader})
		pos += inPages(len(buf))
	}
	return nil
}

// order processes the needed records by round and checks that none is missing.
func (j *Contents) order() error {
	slices.SortFunc(j.records, func(a, b storedRecord) int { return cmp.Compare(a.round, b.round) })
	if len(j.records) == 0 {
		return nil
	}
	last := j.records[len(j.records)-1]
	first := len(j.records)
	for first > 0 && j.records[first-1].round >= last.oldest {
		first--
	}
	next := last.oldest
	for _, r := range j.records[first:] {
		if r.round != next {
			return fmt.Errorf("%w: round %d of %d to %d is missing", segment.ErrDamaged, next, last.oldest, last.round)
		}
		next++
		if err := j.addEntries(&r, r.round == last.round); err != nil {
			return err
		}
	}
	if next != last.round+1 {
		return fmt.Errorf("%w: it ends at round %d before it begins at %d", segment.ErrDamaged, last.round, last.oldest)
	}
	return nil
}

// addEntries groups a record's entries by log.
func (j *Contents) addEntries(r *storedRecord, last bool) error {
	payload := make([]byte, r.length)
	if n, err := r.file.ReadAt(payload, r.pos); n < len(payload) {
		return fmt.Errorf("read %s: %w", r.file.Name(), err)
	}
	err := walkEntries(payload, r.count, func(e journalEntry, at int) error {
		if e.kind == entryVoid {
			delete(j.Logs, e.log)
			return nil
		}
		end, err := e.end()
		j.Logs[e.log] = append(j.Logs[e.log], Entry{r.file, r.pos + int64(at), len(e.batches), e.base, end, last})
		return err
	})
	if err != nil {
		return fmt.Errorf("round %d: %w", r.round, err)
	}
	return nil
}

// end validates an entry's batches and returns the offset after them.
func (e *journalEntry) end() (end int64, err error) {
	end = e.base
	for rest := e.batches; len(rest) > 0; {
		h, err := record.Check(rest, record.Limits{Sparse: true})
		if err != nil {
			return 0, fmt.Errorf("%w: batch of %v after offset %d: %v", segment.ErrDamaged, e.log, end, err)
		}
		if h.BaseOffset < end || h.BaseOffset > math.MaxInt64-int64(h.LastOffsetDelta)-1 {
			return 0, fmt.Errorf("%w: batch of %v at offset %d after %d", segment.ErrDamaged, e.log, h.BaseOffset, end)
		}
		end, rest = h.LastOffset()+1, rest[h.Size():]
	}
	return end, nil
}
