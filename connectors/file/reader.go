package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/connectors/internal/textrows"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// reader reads a split: a file, and then those that log rotation puts in its place.
type reader struct {
	source     *source
	path       string // names the split
	textReader        // its input is nil while no file is open
	rows       textrows.Cutter
	folders    *lake.TextFolders // nil unless they name a column
	parts      lake.Parts
	history    history
	originals  originals
	bookmarks  bookmarks
	maxRows    int  // of a Read
	pacedRows  int  // see LimitRows; 0 for none
	finding    bool // it belongs to a finder, and claims no file

	headRead bool      // the header has been read
	over     bool      // an unterminated last line has been read
	final    []byte    // the position before that line
	last     bool      // the writer has moved on, so the last line needs no terminator
	replaced bool      // another file with text was at the path when the reader last looked
	lingers  time.Time // since when; see linger
	moved    time.Time // when another file was found at the path

	pos      columnar.Positions
	offsets  []int64 // for pos, in a file that is not the split's first
	result   connectors.Read
	reported []byte // the last position returned
	before   []byte // the position at which the current Read began
}

// batchRows limits the rows of one Read.
const batchRows = 4096

// start opens the file that the position is in.
func (r *reader) start(at position) error {
	if err := r.newDecoder(); err != nil {
		return err
	}
	info, err := os.Stat(r.path)
	switch {
	case err != nil && !isMissing(err):
		return err
	case err == nil && info.IsDir():
		return errors.New("is a directory: name a file, or a pattern such as DIR/*.log")
	case err == nil && !info.Mode().IsRegular():
		return r.startPipe(info, at)
	case at.byName && err == nil:
		return r.startByName(at)
	case err != nil && r.source.pattern && r.path == r.source.target:
		r.source.logger.Warn("no matching file has new data", "path", r.path, "waiting", r.source.follow)
		return nil
	case at.file == identity{} || at.byName:
		if inode, left := r.source.leftUnread(r.path, info); left {
			return r.startLeft(inode, err == nil)
		}
		if err != nil && r.source.follow {
			r.source.logger.Warn("the file does not exist yet; waiting for it", "file", r.path)
			return nil
		}
		if err == nil && info.Size() > 0 && r.mayBeTaken() {
			r.at = at
			_, err = r.advance(false)
			return err
		}
		return r.enter(r.path, at)
	}
	_, err = r.choose(func(files *folder) (bool, error) { return r.resume(files, at) })
	return err
}

// resume opens the file of a position or, if that is gone, its successor. It reports whether there is either.
func (r *reader) resume(files *folder, at position) (bool, error) {
	wasClosed := r.source.closesFiles()
	found, ok := files.find(r.path, at.file)
	if !ok && wasClosed && at.file.read == 0 && files.seen[r.path].inode == at.file.inode && !isReused(r.path, at.file) {
		wasClosed = false // it has got its first rows
	}
	if !ok || files.seen[found].inode != at.file.inode {
		if on, err := r.enterKept(files, at.file.inode, at); on || err != nil {
			return on, err
		}
	}
	if !ok && wasClosed {
		found, ok = r.source.findClosed(files, r.path, at.file)
	}
	if ok {
		if err := r.checkOrder(files, found, at.file, true); err != nil {
			return false, err
		}
		return true, r.enterFound(files, found, at)
	}
	info, err := os.Stat(r.path)
	if err != nil && !r.source.follow && !r.source.isSharing() {
		return false, cmp.Or(files.check(r.path), err)
	}
	r.at = at
	on, err := r.enterNext(files, "", at.file)
	switch {
	case err != nil:
	case r.source.wasReplaced(at, info) || wasClosed && at.file.read == 0:
		r.source.kept.noteGone(r.path, at.file.inode)
		r.source.reportUnreadable(files, r.path, at.file)
	default:
		r.lost(at.file)
	}
	return on, err
}

func (r *reader) newDecoder() error {
	d, err := r.source.decoder()
	if err != nil {
		return err
	}
	r.rows = textrows.Cutter{MaxLine: r.source.maxLine, Decoded: r.originals.copyRecord}
	r.rows.Use(d)
	r.folders = r.source.folderColumns(r.path)
	return nil
}

// lost reports that the rest of a file cannot be found.
func (r *reader) lost(id identity) {
	if id.read == 0 {
		return // nothing suggests that the file had content
	}
	if r.in != nil && r.at.file == id {
		return // it continues in a new version, which skipChanges has reported
	}
	r.source.env.Lose("file_gone", 0, fmt.Sprintf("the file that was read before is gone or was replaced, with any rows after its first %d bytes: %s; "+
		"keep files until they have been read", id.read, r.path))
}

// startPipe starts reading a non-regular file. Positions from earlier runs do not apply to it.
func (r *reader) startPipe(info fs.FileInfo, at position) error {
	p := r.source.openedPipe(r.path)
	if at.file.inode != p.id {
		if !at.isStart() {
			r.history.unlisted++ // its lines are not counted, since a pipe has no replay that would miss them
		}
		at = position{file: identity{inode: p.id}}
	}
	return r.begin(&input{content: p, path: r.path, info: info}, at)
}

// startByName resumes from a position without an identity. If the file is too short, it counts as a new one.
func (r *reader) startByName(at position) error {
	in, err := openInput(r.path)
	if err != nil {
		return err
	}
	if at.offset > 0 && !readFull(in, make([]byte, 1), at.offset-1) {
		r.lost(at.file)
		r.history.forget(at)
		at = position{}
	}
	return r.begin(in, at)
}

// enter opens the file at path and resumes at the position.
func (r *reader) enter(path string, at position) error {
	in, err := openInput(path)
	if err != nil {
		return err
	}
	return r.begin(in, at)
}

// enterFound is enter for a file that was found in a listing.
func (r *reader) enterFound(files *folder, path string, at position) error {
	in, err := files.open(path)
	if err != nil {
		return err
	}
	if path == r.path && !r.source.rescans {
		if at, err = r.checkDigest(in, at); err != nil {
			return errors.Join(err, in.Close())
		}
	}
	return r.begin(in, at)
}

func (r *reader) begin(in *input, at position) error {
	if r.in != nil && r.in != in {
		_ = r.in.Close() // it was only read
	}
	r.textReader.begin(in, at)
	r.rows.SingleLine = false
	r.headRead = false
	r.over = false
	r.final = nil
	r.last = false
	r.moved = time.Time{}
	err := r.readHead()
	r.claim()
	if r.source.pattern && !r.finding {
		r.source.foundAt(r.path, in.path)
	}
	if r.source.keepsFiles() && !r.finding && in.descriptor != nil {
		r.source.kept.add(r.path, in)
	}
	if errors.Is(err, errReplaced) {
		return nil // rotated just now; Read will locate it
	}
	return err
}

// claim tells the other splits of a pattern which file this one reads.
func (r *reader) claim() {
	switch {
	case !r.source.pattern || r.finding:
	case r.in == nil:
		r.source.claim(r, r.at.file, r.at.past)
	default:
		r.source.claim(r, r.identity(), r.at.past)
	}
}

// LimitRows implements connector.PacedReader.
func (r *reader) LimitRows(rows int) { r.pacedRows = min(rows, r.maxRows) }

func (r *reader) readRows() int { return cmp.Or(r.pacedRows, r.maxRows) }

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (*connectors.Read, error) {
	r.pos.Offset = r.pos.Offset[:0]
	r.rows.Reset()
	r.originals.reset()
	if b := r.takeQueued(); b != nil {
		return r.report(b, r.committable()), nil
	}
	for r.rows.Found() < r.readRows() && !r.originals.full() {
		if r.rows.SingleLine && r.tryLines() {
			break
		}
		text, line, ok, err := r.line()
		if ok {
			r.rows.Decode(text, line, r.at.line)
			continue
		}
		if err != nil && !errors.Is(err, errReplaced) {
			return nil, explain(r.path, err)
		}
		if err == nil {
			r.reportBroken()
		}
		if r.rows.Found() > 0 {
			break // return these first: a result holds rows of one file only
		}
		if on, err := r.advance(err != nil); err != nil {
			return nil, explain(r.path, err)
		} else if !on {
			break
		}
	}
	next := r.committable()
	if r.rows.Found() == 0 && string(next) == string(r.reported) {
		if r.ended() {
			return nil, io.EOF
		}
		if err := r.linger(ctx); err != nil {
			return nil, err
		}
	}
	if r.rows.SingleLine && !r.end {
		r.queue.Observe(r.rows.Lines)
	}
	return r.report(r.rows.Decoder.Flush(), next), nil
}

// report returns the result of a Read that ends at the position next.
func (r *reader) report(b *columnar.Batch, next []byte) *connectors.Read {
	r.pos.Offset = r.rowOffsets()
	r.reported = append(r.reported[:0], next...)
	r.bookmark()
	r.before = append(r.before[:0], next...)
	r.claim()
	b = r.folders.Complete(b)
	b.Pos = &r.pos
	r.result = connectors.Read{Batch: b, Errors: r.rows.Errors, Bytes: r.rows.Bytes, Next: next, AtEnd: r.end || r.in == nil,
		Warning: r.folders.Warning(codec.Warning(r.rows.Decoder)), Record: r.parts.Columns(r.rows.Lines)}
	return &r.result
}

// rowOffsets returns the offsets of the current Read's rows, which are above those of the split's earlier files.
func (r *reader) rowOffsets() []int64 {
	earlier := r.history.files()
	if earlier == 0 {
		return r.rows.Lines
	}
	r.offsets = r.offsets[:0]
	for _, line := range r.rows.Lines {
		r.offsets = append(r.offsets, fileline.Offset(earlier, line))
	}
	return r.offsets
}

// committable returns the position of the next row, with the split's number and history. It updates pos.Overtaken.
func (r *reader) committable() []byte {
	pos := r.history.prepend(r.position())
	if len(pos) == 0 || !r.source.pattern && r.pos.Partition == 0 { // a source's only file gets 0 again
		return pos
	}
	pos = prependNumber(r.pos.Partition, pos)
	if r.pos.Overtaken = r.isOvertaken(); r.pos.Overtaken {
		pos[0] = overtakenVersion
	}
	return pos
}

// position returns the encoded position of the next row.
func (r *reader) position() []byte {
	switch {
	case r.final != nil:
		return r.final
	case r.in == nil && r.at.file == identity{} && r.at.past == nil:
		return nil
	case r.in == nil || !r.headRead && r.at.file != identity{}:
		return r.at.bytes()
	}
	return r.here().bytes()
}

// ended reports whether the split is exhausted.
func (r *reader) ended() bool { return !r.source.follow && (r.in == nil || r.end) }

// linger waits before the end of the file is reported again. After an interruption it waits only for the rest, or
// barriers that come as often as Linger would keep every Read from returning.
func (r *reader) linger(ctx context.Context) error {
	if r.lingers.IsZero() {
		r.lingers = time.Now()
	}
	if err := wait.For(ctx, connectors.Linger-time.Since(r.lingers)); err != nil {
		return err
	}
	r.lingers = time.Time{}
	return nil
}

// Committed implements connectors.Reader.
func (r *reader) Committed(_ context.Context, pos []byte) error {
	p, ok := r.pipe()
	if !ok {
		return nil
	}
	_, at, err := parseCommitted(pos)
	if err == nil && at.file.inode == p.id {
		p.forget(at.offset)
	}
	return err
}

func (r *reader) pipe() (p *pipe, ok bool) {
	if r.in != nil {
		p, ok = r.in.content.(*pipe)
	}
	return p, ok
}

// Close implements connectors.Reader.
func (r *reader) Close() error {
	r.queue.Stop()
	r.source.release(r)
	if r.in == nil {
		return nil
	}
	in := r.in
	r.in = nil
	return in.Close()
}
