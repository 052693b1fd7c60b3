package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
)

// quarantinePath returns an unused path in quarantine/.
func (d *Disk) quarantinePath(what string) (string, error) {
	name := d.o.Dir + "/" + quarantineDir + "/" + what
	for i := 0; ; i++ {
		try := name
		if i > 0 {
			try = fmt.Sprintf("%s.%d", name, i)
		}
		if _, err := d.o.FS.Stat(try); errors.Is(err, fs.ErrNotExist) {
			return try, nil
		} else if err != nil {
			return "", err
		}
	}
}

// quarantine durably moves a file or directory to quarantine/, named after its origin. Damaged and
// unexpected files are never deleted but kept for an operator. The node never reads them again.
func (d *Disk) quarantine(name, what string) (kept string, err error) {
	kept, err = d.quarantinePath(what)
	if err != nil {
		return "", err
	}
	if err := d.o.FS.Rename(name, kept); err != nil {
		return "", err
	}
	if err := d.o.FS.SyncDir(path.Dir(kept)); err != nil {
		return "", err
	}
	return kept, d.o.FS.SyncDir(path.Dir(name))
}

// quarantineTail durably copies a file's bytes from pos to size into quarantine/.
func (d *Disk) quarantineTail(from vfs.File, pos, size int64, what string) (kept string, err error) {
	kept, err = d.quarantinePath(what)
	if err != nil {
		return "", err
	}
	to, err := d.o.FS.Create(kept)
	if err != nil {
		return "", err
	}
	buf := make([]byte, min(size-pos, 256<<10))
	for pos < size && err == nil {
		var n int
		n, err = from.ReadAt(buf[:min(int64(len(buf)), size-pos)], pos)
		if n > 0 {
			pos += int64(n)
			_, err = to.Write(buf[:n])
		} else if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
	}
	err = finishFile(to, err)
	if err != nil {
		_ = d.o.FS.Remove(kept) // the original is intact
		return "", err
	}
	return kept, d.o.FS.SyncDir(path.Dir(kept))
}

// quarantineStrays quarantines and logs entries under topics/ that are not topics, partitions
// or unfinished deletions. An operator's copy of a partition must not be opened as one or
// deleted with its topic.
func (d *Disk) quarantineStrays() error {
	root := d.o.Dir + "/" + topicsDir
	names, err := d.o.FS.List(root)
	if err != nil {
		return err
	}
	for _, name := range names {
		if isDeletedTopic(name) {
			continue
		}
		if _, ok := parseTopicName(name); !ok || !d.isDir(root+"/"+name) {
			if err := d.quarantineStray(root+"/"+name, name); err != nil {
				return err
			}
			continue
		}
		inside, err := d.o.FS.List(root + "/" + name)
		if err != nil {
			return err
		}
		for _, p := range inside {
			if _, ok := parsePartitionName(strings.TrimSuffix(p, deletedSuffix)); !ok || !d.isDir(root+"/"+name+"/"+p) {
				if err := d.quarantineStray(root+"/"+name+"/"+p, name+"-"+p); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// isDeletedTopic reports whether an entry among the topics is an unfinished deletion.
func isDeletedTopic(name string) bool {
	topic, deleted := strings.CutSuffix(name, deletedSuffix)
	_, ok := parseTopicName(topic)
	return deleted && ok
}

func (d *Disk) isDir(name string) bool {
	info, err := d.o.FS.Stat(name)
	return err == nil && info.IsDir()
}

func (d *Disk) quarantineStray(name, what string) error {
	kept, err := d.quarantine(name, "stray-"+what)
	if err != nil {
		return onDisk("move stray entry", err)
	}
	d.o.Logger.Warn("a stray entry in the topics directory was moved to quarantine", "name", name, "kept", kept)
	return nil
}
