package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// logVerifier reads one partition for VerifyDir.
type logVerifier struct {
	*dirVerifier
	id     TopicPartition
	logDir logDir

	bases      []int64
	files      map[int64]string // each segment's .log file, or its pending replacement
	sizes      map[int64]int64
	start      int64
	epochs     epochCache
	haveEpochs bool
	epoch      int32 // of the last batch
	durable    int64 // known durable end
	next       int64 // where the last segment ends
	intact     bool  // the last segment has no bad batch
	short      bool  // a file is shorter than the checkpoint says, which was reported
}

const (
	adviceRestore = "restore the partition's directory from a replica or a backup; the node starts without this partition"
	adviceBatch   = "a running node fetches damaged batches from another replica; without one, restore the partition's directory from a backup"
	adviceRebuild = "nothing: the next start sets it aside and rebuilds it"
)

func (p *logVerifier) run() error {
	p.files = map[int64]string{}
	p.sizes = map[int64]int64{}
	p.epoch = -1
	for _, step := range []func() error{p.list, p.swap, p.startAndEpochs, p.checkpoint} {
		if err := step(); err != nil {
			return err
		}
	}
	for i := range p.bases {
		if err := p.segment(i); err != nil {
			return err
		}
	}
	if p.intact && !p.short && p.next < p.durable { // valid but truncated
		p.add(Finding{Kind: Damaged, Partition: p.id.String(), File: p.rel(segment.Name(p.bases[len(p.bases)-1]) + segment.LogSuffix),
			Position: p.sizes[p.bases[len(p.bases)-1]], FirstOffset: p.next, EndOffset: p.durable,
			What: fmt.Sprintf("it ends at offset %d, but was durable up to %d", p.next, p.durable), Do: adviceRestore})
	}
	return nil
}

// rel returns a file's path below the data directory.
func (p *logVerifier) rel(name string) string {
	return topicsDir + "/" + p.id.String() + "/" + name
}

func (p *logVerifier) list() error {
	names, err := p.fsys.List(p.logDir.path)
	if err != nil {
		return err
	}
	for _, name := range names {
		base, suffix, ok := segment.ParseName(name)
		switch {
		case ok && suffix == segment.LogSuffix:
			p.bases = append(p.bases, base)
			p.files[base] = name
		case ok && suffix == segment.SnapshotSuffix:
			payload, err := p.logDir.read(name, segment.KindProducers)
			if err == nil && payload != nil {
				_, _, err = decodeProducers(payload)
			}
			if err := p.file(p.id.String(), p.rel(name), CacheDamaged, err, adviceRebuild); err != nil {
				return err
			}
		case ok, slices.Contains([]string{epochsFile, startFile, checkpointFile, cleanerFile, swapFile, durableFile, horizonFile, acceptFile}, name):
		case strings.HasSuffix(name, vfs.TempSuffix), strings.HasSuffix(name, cleanedSuffix):
		default:
			p.add(Finding{Kind: Unknown, Partition: p.id.String(), File: p.rel(name), What: "unrecognized file", Do: "move it away"})
		}
	}
	slices.Sort(p.bases)
	return nil
}

// swap treats an interrupted segment swap as complete.
func (p *logVerifier) swap() error {
	payload, err := p.logDir.read(swapFile, segment.KindSwap)
	var m segment.Swap
	if err == nil && payload != nil {
		m, err = segment.DecodeSwap(payload)
	}
	if err != nil {
		return p.file(p.id.String(), p.rel(swapFile), Damaged, err, adviceRestore)
	}
	if payload != nil {
		p.add(Finding{Kind: Unfinished, Partition: p.id.String(), File: p.rel(swapFile), What: "the end of a compaction was interrupted", Do: "nothing: the next start finishes it"})
		if _, err := p.fsys.Stat(p.logDir.segmentPath(m.Base) + cleanedSuffix); err == nil {
			p.files[m.Base] = segment.Name(m.Base) + cleanedSuffix
		}
		p.bases = slices.DeleteFunc(p.bases, func(base int64) bool { return slices.Contains(m.Replaced, base) })
	}
	for base, name := range p.files {
		info, err := p.fsys.Stat(p.logDir.file(name))
		if err != nil {
			return err
		}
		p.sizes[base] = info.Size()
	}
	return nil
}

func (p *logVerifier) startAndEpochs() error {
	start, err := p.logDir.readOffset(startFile, segment.KindStart)
	p.start = start
	if err := p.file(p.id.String(), p.rel(startFile), Damaged, err, adviceRestore); err != nil {
		return err
	}
	_, err = p.logDir.readHorizon()
	if err := p.file(p.id.String(), p.rel(horizonFile), Damaged, err, adviceRestore); err != nil {
		return err
	}
	payload, err := p.logDir.read(epochsFile, segment.KindEpochs)
	if err == nil && payload != nil {
		p.epochs, err = decodeEpochs(payload)
		p.haveEpochs = err == nil
	}
	return p.file(p.id.String(), p.rel(epochsFile), Damaged, err, adviceRestore)
}

// checkpoint determines the known durable end and checks the segment sizes.
func (p *logVerifier) checkpoint() error {
	if n := len(p.bases); n > 1 {
		p.durable = p.bases[n-2] // invariant 3 of Log
	}
	_, err := p.logDir.readOffset(cleanerFile, segment.KindCleaner)
	if err := p.file(p.id.String(), p.rel(cleanerFile), CacheDamaged, err, adviceRebuild); err != nil {
		return err
	}
	durable, err := p.logDir.readOffset(durableFile, segment.KindDurable)
	p.durable = max(p.durable, durable)
	if err := p.file(p.id.String(), p.rel(durableFile), Damaged, err, adviceRestore); err != nil {
		return err
	}
	var cp *segment.Checkpoint
	payload, err := p.logDir.read(checkpointFile, segment.KindCheckpoint)
	if err == nil && payload != nil {
		cp, err = decodeCheckpoint(payload)
	}
	if err != nil || cp == nil {
		return p.file(p.id.String(), p.rel(checkpointFile), CacheDamaged, err, adviceRebuild)
	}
	p.durable = max(p.durable, cp.End)
	for i := range cp.Segments {
		s := &cp.Segments[i]
		if size, found := p.sizes[s.Base]; s.End > p.start && (!found || size < s.Size) {
			what := fmt.Sprintf("%d bytes of %d are left", size, s.Size)
			if !found {
				what = "the file is missing"
			}
			p.short = true
			p.add(Finding{Kind: Damaged, Partition: p.id.String(), File: p.rel(segment.Name(s.Base) + segment.LogSuffix), Position: size,
				FirstOffset: s.Base, EndOffset: s.End, What: what, Do: adviceRestore})
		}
	}
	return nil
}

// segment scans one segment to its end or its first bad batch.
func (p *logVerifier) segment(i int) error {
	base, last := p.bases[i], i == len(p.bases)-1
	name := p.files[base]
	p.report.Segments++
	f, err := p.fsys.Open(p.logDir.file(name))
	if err != nil {
		return err
	}
	defer f.Close()
	s := p.logDir.newSegment(base)
	s.Size = p.sizes[base]
	index := &indexVerifier{}
	// An interrupted deletion or swap leaves indexes that no longer match, and that nobody reads.
	if !last && p.bases[i+1] > p.start && !strings.HasSuffix(name, cleanedSuffix) {
		s.End = p.bases[i+1]
		if index, err = p.index(s); err != nil {
			return err
		}
	}
	sc := segment.NewScanner(f, 0, s.Size, base)
	for {
		if err := p.ctx.Err(); err != nil {
			return err
		}
		pos := sc.Pos
		h, _, err := sc.Next()
		if err == nil {
			err = p.checkEpoch(&h)
		}
		switch {
		case err == io.EOF:
			return p.checkEnd(i, sc, index)
		case errors.Is(err, segment.ErrBadBatch):
			p.reportBadBatch(i, pos, sc, err)
			return nil
		case err != nil:
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		p.report.Batches++
		p.report.Bytes += int64(h.Size())
		index.batch(&h, base, pos)
	}
}

// checkEpoch checks a batch's leader epoch, as recovery does.
func (p *logVerifier) checkEpoch(h *record.Header) error {
	if h.LastOffset() < p.start || !p.haveEpochs {
		return nil
	}
	if p.disk.replicas.enabled.Load() && h.LastOffset() >= p.durable && p.epochs.endsBy(max(h.BaseOffset, p.start)) {
		p.epochs = p.epochs.begin(h.LeaderEpoch, h.BaseOffset)
	}
	if h.LeaderEpoch < p.epoch || h.LeaderEpoch > p.epochs.latest() {
		return fmt.Errorf("%w: leader epoch %d at offset %d, expected %d to %d", segment.ErrBadBatch, h.LeaderEpoch, h.BaseOffset, p.epoch, p.epochs.latest())
	}
	p.epoch = h.LeaderEpoch
	return nil
}

// checkEnd checks that the next segment starts where this one ends, and reports a bad index.
func (p *logVerifier) checkEnd(i int, sc *segment.Scanner, index *indexVerifier) error {
	if i+1 < len(p.bases) && sc.NextOffset != p.bases[i+1] {
		if p.bases[i+1] > p.start {
			p.reportBadBatch(i, sc.Pos, sc, fmt.Errorf("%w: it ends at offset %d, the next begins at %d", segment.ErrBadBatch, sc.NextOffset, p.bases[i+1]))
		}
		return nil
	}
	p.next, p.intact = sc.NextOffset, i+1 == len(p.bases)
	if index.fault != "" {
		p.add(Finding{Kind: CacheDamaged, Partition: p.id.String(), File: p.rel(segment.Name(p.bases[i]) + segment.IndexSuffix), What: index.fault,
			Do: "remove it; it is rebuilt on the next read"})
	}
	return nil
}

// reportBadBatch reports a bad batch as damage or as a torn tail.
func (p *logVerifier) reportBadBatch(i int, pos int64, sc *segment.Scanner, cause error) {
	f := Finding{Kind: Damaged, Partition: p.id.String(), File: p.rel(p.files[p.bases[i]]), Position: pos,
		FirstOffset: sc.NextOffset, EndOffset: p.durable, What: cause.Error(), Do: adviceBatch}
	if i+1 < len(p.bases) {
		f.EndOffset = p.bases[i+1]
	}
	if !p.report.Clean && sc.NextOffset >= p.durable {
		f.Kind, f.EndOffset = Unfinished, sc.NextOffset
		f.Do = "nothing: the next start moves what follows to " + quarantineDir + "/ and cuts it off"
	}
	f.EndOffset = max(f.EndOffset, f.FirstOffset+1)
	p.add(f)
}

// index loads a rolled segment's index files, if they exist.
func (p *logVerifier) index(s *logSegment) (*indexVerifier, error) {
	x, name, err := p.logDir.readIndex(s)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err := p.file(p.id.String(), p.rel(path.Base(name)), CacheDamaged, err, adviceRebuild); err != nil {
		return nil, err
	}
	v := &indexVerifier{}
	if err == nil && x != nil {
		v.left = x.Offsets
	}
	return v, nil
}

// indexVerifier compares an index with the batches of its segment, in order.
type indexVerifier struct {
	left  []segment.OffsetEntry
	fault string
}

func (v *indexVerifier) batch(h *record.Header, base, pos int64) {
	for len(v.left) > 0 && int64(v.left[0].Pos) < pos {
		v.fault = fmt.Sprintf("it points into a batch, at byte %d", v.left[0].Pos)
		v.left = v.left[1:]
	}
	if len(v.left) > 0 && int64(v.left[0].Pos) == pos {
		if int64(v.left[0].Rel) != h.BaseOffset-base {
			v.fault = fmt.Sprintf("it has offset %d at byte %d, but the batch there has offset %d", base+int64(v.left[0].Rel), pos, h.BaseOffset)
		}
		v.left = v.left[1:]
	}
}
