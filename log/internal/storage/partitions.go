package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/millrace/millrace/log/internal/storage/journal"
)

// OpenLog creates or recovers a partition and syncs it. Damage to durable data returns a
// *CorruptError and changes nothing on disk. Opening an open log is an error.
func (d *Disk) OpenLog(topicID [16]byte, partition int32, c Config) (*Log, error) {
	return d.openLog(topicID, partition, c, false)
}

// ReopenLog is OpenLog for a partition that this node has opened before, in any run. If
// its files are missing, it creates nothing and returns a *MissingError.
func (d *Disk) ReopenLog(topicID [16]byte, partition int32, c Config) (*Log, error) {
	return d.openLog(topicID, partition, c, true)
}

func (d *Disk) openLog(topicID [16]byte, partition int32, c Config, existed bool) (*Log, error) {
	id := TopicPartition{topicID, partition}
	if partition < 0 {
		return nil, fmt.Errorf("open log %v: negative partition", id)
	}
	if err := d.reserve(id); err != nil {
		return nil, fmt.Errorf("open log %v: %w", id, err)
	}
	l, err := openLog(d, id, c.withDefaults(), existed)
	if err == nil {
		l.replica.restore()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		delete(d.logs, id)
		return nil, fmt.Errorf("open log %v: %w", id, err)
	}
	d.logs[id] = l
	d.housekeeper.watch(l)
	return l, nil
}

// Logs returns the open logs, sorted.
func (d *Disk) Logs() []*Log {
	list := d.openLogs()
	slices.SortFunc(list, func(a, b *Log) int { return compareLogs(a.id, b.id) })
	return list
}

// reserve gives the caller exclusive use of a partition that is not open.
func (d *Disk) reserve(id TopicPartition) error {
	if err := d.Err(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return ErrClosed
	}
	if _, open := d.logs[id]; open {
		return errors.New("it is open already")
	}
	d.logs[id] = nil
	return nil
}

func (d *Disk) unregister(id TopicPartition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.logs, id)
	delete(d.replayed, id)
}

// Partitions returns the partitions on disk, sorted.
func (d *Disk) Partitions() ([]TopicPartition, error) {
	topics, err := d.o.FS.List(d.o.Dir + "/" + topicsDir)
	if err != nil {
		return nil, err
	}
	var list []TopicPartition
	for _, name := range topics {
		topic, ok := parseTopicName(name)
		if !ok {
			continue // a stray entry added since Open
		}
		names, err := d.o.FS.List(d.topicDir(topic))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if n, ok := parsePartitionName(name); ok { // else an unfinished deletion, see DeleteLog
				list = append(list, TopicPartition{topic, n})
			}
		}
	}
	slices.SortFunc(list, compareLogs)
	return list, nil
}

// parseTopicName reads the name of a topic's directory.
func parseTopicName(name string) (uuid.UUID, bool) {
	topic, err := uuid.Parse(name)
	return topic, err == nil && topic.String() == name
}

// parsePartitionName reads the name of a partition's directory.
func parsePartitionName(name string) (int32, bool) {
	n, err := strconv.ParseInt(name, 10, 32)
	return int32(n), err == nil && n >= 0 && strconv.FormatInt(n, 10) == name
}

// LossAccepted reports whether the directory of a closed log has the file accept-loss.
func (d *Disk) LossAccepted(topicID [16]byte, partition int32) bool {
	dir := d.dirOf(TopicPartition{topicID, partition})
	_, err := d.o.FS.Stat(dir.file(acceptFile))
	return err == nil
}

// QuarantineLog closes a partition's log, if it is open, and moves its directory
// to quarantine/, where nothing is ever deleted. A missing directory is no error.
func (d *Disk) QuarantineLog(topicID [16]byte, partition int32, reason string) error {
	id := TopicPartition{topicID, partition}
	d.mu.Lock()
	l := d.logs[id]
	d.mu.Unlock()
	if l != nil { // Close syncs journaled data into the segments
		if err := l.Close(); err != nil {
			return fmt.Errorf("quarantine log %v: %w", id, err)
		}
	}
	if err := d.abandonLog(id); err != nil {
		return fmt.Errorf("quarantine log %v: %w", id, err)
	}
	defer d.unregister(id)
	kept, err := d.quarantine(d.dirOf(id).path, id.fileName(""))
	if err != nil && (!errors.Is(err, fs.ErrNotExist) || d.isDir(d.dirOf(id).path)) {
		return fmt.Errorf("quarantine log %v: %w", id, d.ioError(err))
	}
	if err := d.commit.void(id); err != nil {
		return fmt.Errorf("quarantine log %v: %w", id, d.ioError(err))
	}
	if kept != "" {
		d.o.Logger.Warn("partition moved to quarantine", "log", id.String(), "kept", kept, "reason", reason)
	}
	return nil
}

// abandonLog closes a log without saving anything, and keeps it reserved.
func (d *Disk) abandonLog(id TopicPartition) error {
	d.mu.Lock()
	l := d.logs[id]
	d.mu.Unlock()
	if l != nil {
		l.abandon()
	}
	d.replicas.forget(id)
	return d.reserve(id)
}

// deletedSuffix marks a partition or topic directory as deleted. The rename is the commit
// point; after a crash, Open finishes the removal.
const deletedSuffix = ".deleted"

func (d *Disk) finishDeletions() error {
	root := d.o.Dir + "/" + topicsDir
	topics, err := d.o.FS.List(root)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		dir := root + "/" + topic
		if strings.HasSuffix(topic, deletedSuffix) {
			if err := d.o.FS.RemoveAll(dir); err != nil {
				return err
			}
			continue
		}
		names, err := d.o.FS.List(dir)
		if err != nil {
			return err
		}
		left := len(names)
		for _, name := range names {
			if !strings.HasSuffix(name, deletedSuffix) {
				continue
			}
			if err := d.o.FS.RemoveAll(dir + "/" + name); err != nil {
				return err
			}
			left--
		}
		if left == 0 { // apart from what a file manager has left
			if err := d.o.FS.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// DeleteLog closes a partition's log if it is open, and removes its files if it has any.
// The topic's directory stays, since a sibling may be opening; Open removes an empty one.
func (d *Disk) DeleteLog(topicID [16]byte, partition int32) error {
	id := TopicPartition{topicID, partition}
	if d.journal != nil {
		defer d.journal.Release(journal.Key(id)) // a failed rename must not pin the journal
	}
	if err := d.abandonLog(id); err != nil {
		return fmt.Errorf("delete log %v: %w", id, err)
	}
	defer d.unregister(id)
	if err := d.deleteDir(id); err != nil {
		return fmt.Errorf("delete log %v: %w", id, d.ioError(err))
	}
	return nil
}

func (d *Disk) deleteDir(id TopicPartition) error {
	topic, dir := d.topicDir(id.TopicID), d.dirOf(id).path
	if err := d.o.FS.RemoveAll(dir + deletedSuffix); err != nil {
		return err
	}
	err := d.o.FS.Rename(dir, dir+deletedSuffix)
	if err == nil {
		err = d.o.FS.SyncDir(topic)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if d.journal != nil {
		d.journal.Release(journal.Key(id))
	}
	// Replay skips a log without a directory, but a log recreated under this name must not
	// receive the old entries.
	if err := d.commit.void(id); err != nil {
		return err
	}
	return d.o.FS.RemoveAll(dir + deletedSuffix)
}

// DeletedTopic identifies a topic for DeleteTopics.
type DeletedTopic struct {
	ID [16]byte
	// Partitions is the partition count. No partition beyond it may be open.
	Partitions int32
}

// DeleteTopics is DeleteLog for all partitions of the topics, with two syncs in total.
func (d *Disk) DeleteTopics(topics []DeletedTopic) error {
	if len(topics) == 0 {
		return nil
	}
	var ids []TopicPartition // the journal may have entries for these
	defer func() {
		for _, id := range ids {
			if d.journal != nil {
				d.journal.Release(journal.Key(id))
			}
			d.unregister(id)
		}
	}()
	for _, t := range topics {
		for p := range t.Partitions {
			id := TopicPartition{t.ID, p}
			if err := d.abandonLog(id); err != nil {
				return fmt.Errorf("delete log %v: %w", id, err)
			}
			ids = append(ids, id)
		}
	}
	if err := d.deleteTopicDirs(topics, ids); err != nil {
		return fmt.Errorf("delete topics: %w", d.ioError(err))
	}
	return nil
}

// deleteTopicDirs takes the same steps as deleteDir.
func (d *Disk) deleteTopicDirs(topics []DeletedTopic, ids []TopicPartition) error {
	var gone []string
	for _, t := range topics {
		dir := d.topicDir(t.ID)
		if err := d.o.FS.Rename(dir, dir+deletedSuffix); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		gone = append(gone, dir+deletedSuffix)
	}
	if err := d.o.FS.SyncDir(d.o.Dir + "/" + topicsDir); err != nil {
		return err
	}
	if d.journal != nil {
		for _, id := range ids {
			d.journal.Release(journal.Key(id))
		}
	}
	if err := d.commit.void(ids...); err != nil {
		return err
	}
	for _, dir := range gone {
		if err := d.o.FS.RemoveAll(dir); err != nil {
			return err
		}
	}
	return nil
}
