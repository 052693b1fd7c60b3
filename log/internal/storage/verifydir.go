package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Kinds of findings. Only the first two are damage.
const (
	// Damaged means that durable data, or a file needed to read it, is lost from this copy.
	Damaged = "damaged"
	// CacheDamaged is a file that the next start rebuilds.
	CacheDamaged = "cache damaged"
	// Unfinished is a normal result of a crash that the next start resolves.
	Unfinished = "unfinished"
	// Unknown is an unrecognized file or directory.
	Unknown = "unknown"
)

// Finding is one problem found by VerifyDir.
type Finding struct {
	Kind string `json:"kind"`
	// Partition is "topic id/partition", or empty for a directory-wide finding.
	Partition string `json:"partition,omitempty"`
	// File is the path below the data directory, Position the first byte concerned.
	File     string `json:"file"`
	Position int64  `json:"position"`
	// FirstOffset and EndOffset bound the records that cannot be read; both are -1 where
	// no record is concerned.
	FirstOffset int64 `json:"first_offset"`
	EndOffset   int64 `json:"end_offset"`
	// What describes the problem and Do the remedy.
	What string `json:"what"`
	Do   string `json:"do"`
}

// VerifyReport is the result of VerifyDir.
type VerifyReport struct {
	Dir        string `json:"dir"`
	Partitions int    `json:"partitions"`
	Segments   int    `json:"segments"`
	Batches    int64  `json:"batches"`
	Bytes      int64  `json:"bytes"`
	// The caller's metadata check fills in Topics and MetadataEntries.
	Topics          int       `json:"topics"`
	MetadataEntries int       `json:"metadata_entries"`
	Findings        []Finding `json:"findings"`

	// Held lists the partitions that have a directory. Identity is zero if the node file is
	// damaged. Clean is set after a clean shutdown.
	Held     []TopicPartition `json:"-"`
	Identity Identity         `json:"-"`
	Clean    bool             `json:"-"`
}

// Add appends a finding. Zero offsets mean that no record is affected.
func (r *VerifyReport) Add(f Finding) {
	if f.FirstOffset == 0 && f.EndOffset == 0 {
		f.FirstOffset, f.EndOffset = -1, -1
	}
	r.Findings = append(r.Findings, f)
}

// Damage returns the number of findings that are damage.
func (r *VerifyReport) Damage() int {
	n := 0
	for _, f := range r.Findings {
		if f.Kind == Damaged || f.Kind == CacheDamaged {
			n++
		}
	}
	return n
}

// VerifyDir checks a stopped node's data directory without changing it: every batch's
// checksum, offsets and epoch, the small files, the journal and the index positions. It
// returns ErrRefused if dir is in use or is not a data directory. The also functions run
// afterwards, in order and under the directory lock, to check the caller's own files.
func VerifyDir(ctx context.Context, fsys vfs.FS, dir string, also ...func(*VerifyReport) error) (VerifyReport, error) {
	v := &dirVerifier{ctx: ctx, fsys: fsys, dir: dir, report: VerifyReport{Dir: dir, Findings: []Finding{}}}
	if _, err := fsys.Stat(dir + "/" + nodeFile); errors.Is(err, fs.ErrNotExist) {
		return v.report, dirError(dir, "holds no file %q: it is not a node's data directory", nodeFile)
	} else if err != nil {
		return v.report, err
	}
	_, err := fsys.Stat(dir + "/" + lockFile)
	restored := errors.Is(err, fs.ErrNotExist) // from a backup that left it out
	lock, err := fsys.Lock(dir + "/" + lockFile)
	if errors.Is(err, vfs.ErrLocked) {
		return v.report, dirError(dir, "is in use: stop the node that runs on it first")
	} else if err != nil {
		return v.report, fmt.Errorf("lock data directory: %w", err)
	}
	err = v.run()
	for _, read := range also {
		if err == nil {
			err = read(&v.report)
		}
	}
	if restored {
		err = errors.Join(err, fsys.Remove(dir+"/"+lockFile)) // all checks are done
	}
	return v.report, errors.Join(err, lock.Close())
}

// dirVerifier is one run of VerifyDir.
type dirVerifier struct {
	ctx    context.Context
	fsys   vfs.FS
	dir    string
	report VerifyReport
	disk   *Disk // never opened; supplies paths and the file system
}

func (v *dirVerifier) run() error {
	v.disk = &Disk{o: Options{FS: v.fsys, Dir: v.dir, Logger: slog.New(slog.DiscardHandler)}}
	v.disk.replicas.d = v.disk
	if err := v.rootFiles(); err != nil {
		return err
	}
	ids, err := v.partitions()
	if err != nil {
		return err
	}
	v.report.Held = ids
	for _, id := range ids {
		if err := v.ctx.Err(); err != nil {
			return err
		}
		v.report.Partitions++
		p := &logVerifier{dirVerifier: v, id: id, logDir: v.disk.dirOf(id)}
		if err := p.run(); err != nil {
			return fmt.Errorf("verify %v: %w", id, err)
		}
	}
	return nil
}

// rootFiles checks the small files and the journal.
func (v *dirVerifier) rootFiles() error {
	payload, err := segment.ReadFrame(v.fsys, v.dir+"/"+nodeFile, segment.KindNode)
	if err == nil {
		v.report.Identity, err = decodeNode(payload)
	}
	if err := v.file("", nodeFile, Damaged, err, "restore that file from a backup"); err != nil {
		return err
	}
	payload, err = segment.ReadFrame(v.fsys, v.dir+"/"+cleanFile, segment.KindClean)
	v.report.Clean = err == nil && payload != nil
	if err := v.file("", cleanFile, Unfinished, err, "nothing: it counts as missing"); err != nil {
		return err
	}
	if err := v.file("", levelFile, Damaged, v.disk.replicas.loadLevel(), "use a newer version of millrace"); err != nil {
		return err
	}
	_, err = v.disk.replicas.readWatermarks()
	if err := v.file("", watermarksFile, CacheDamaged, err, adviceRebuild); err != nil {
		return err
	}
	j, err := readJournal(v.fsys, v.dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, ErrRefused):
		v.add(Finding{Kind: Damaged, File: journal.Dir, What: err.Error(), Do: "follow the advice in the error"})
		return nil
	case err != nil:
		return err
	}
	if j.Rounds() > 0 {
		v.add(Finding{Kind: Unfinished, File: journal.Dir, What: fmt.Sprintf("%d rounds of appends to %d partitions wait to be replayed", j.Rounds(), len(j.Logs)),
			Do: "nothing: the next start replays them"})
	}
	j.Close()
	return nil
}

// partitions lists the partitions and reports all other entries.
func (v *dirVerifier) partitions() (ids []TopicPartition, err error) {
	topics, err := v.fsys.List(v.dir + "/" + topicsDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for _, name := range topics {
		if isDeletedTopic(name) {
			v.unfinishedDeletion(topicsDir + "/" + name)
			continue
		}
		topic, ok := parseTopicName(name)
		if !ok || !v.disk.isDir(v.dir+"/"+topicsDir+"/"+name) {
			v.stray(topicsDir + "/" + name)
			continue
		}
		names, err := v.fsys.List(v.disk.topicDir(topic))
		if err != nil {
			return nil, err
		}
		for _, p := range names {
			n, ok := parsePartitionName(p)
			switch {
			case ok && v.disk.isDir(v.disk.topicDir(topic)+"/"+p):
				ids = append(ids, TopicPartition{topic, n})
			case strings.HasSuffix(p, deletedSuffix):
				v.unfinishedDeletion(topicsDir + "/" + name + "/" + p)
			default:
				v.stray(topicsDir + "/" + name + "/" + p)
			}
		}
	}
	slices.SortFunc(ids, compareLogs)
	return ids, nil
}

func (v *dirVerifier) unfinishedDeletion(name string) {
	v.add(Finding{Kind: Unfinished, File: name, What: "a deletion was interrupted", Do: "nothing: the next start finishes it"})
}

func (v *dirVerifier) stray(name string) {
	v.add(Finding{Kind: Unknown, File: name, What: "no topic or partition has such a name", Do: "move it away; else the next start moves it to " + quarantineDir + "/"})
}

func (v *dirVerifier) add(f Finding) { v.report.Add(f) }

// file adds a finding if err means a damaged or too new file. It returns I/O errors,
// which end the verification.
func (v *dirVerifier) file(partition, name, kind string, err error, do string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, segment.ErrNewer):
		v.add(Finding{Kind: kind, Partition: partition, File: name, What: err.Error(), Do: "use that version"})
	case errors.Is(err, segment.ErrDamaged):
		v.add(Finding{Kind: kind, Partition: partition, File: name, What: err.Error(), Do: do})
	default:
		return err
	}
	return nil
}
