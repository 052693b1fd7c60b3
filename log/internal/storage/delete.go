package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/millrace/millrace/log/internal/storage/journal"
)

// deletedSuffix ends the name of a partition's or topic's directory that is being
// deleted. The rename decides; after a crash the next Open finishes it.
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
		if left == 0 {
			if err := d.o.FS.Remove(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// DeleteLog closes a partition's log, if it is open, and removes its files. What
// is not there is no error.
func (d *Disk) DeleteLog(topicID [16]byte, partition int32) error {
	id := TopicPartition{topicID, partition}
	if d.journal != nil {
		defer d.journal.Release(journal.Key(id)) // at the latest: what cannot be renamed must not fill the journal
	}
	if err := d.shut(id); err != nil {
		return fmt.Errorf("delete log %v: %w", id, err)
	}
	defer d.forget(id)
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
	if err := d.o.FS.Rename(dir, dir+deletedSuffix); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := d.o.FS.SyncDir(topic); err != nil {
		return err
	}
	if d.journal != nil {
		d.journal.Release(journal.Key(id))
	}
	// A replay that finds no directory passes over the log; one that is made again
	// under this name must not get what was in this one.
	if err := d.commit.forget(id); err != nil {
		return err
	}
	if err := d.o.FS.RemoveAll(dir + deletedSuffix); err != nil {
		return err
	}
	if names, err := d.o.FS.List(topic); err != nil || len(names) > 0 {
		return err
	}
	return d.o.FS.Remove(topic)
}

// DeletedTopic is a topic whose files are to go.
type DeletedTopic struct {
	ID [16]byte
	// Partitions are 0 to Partitions-1. Of others nothing may be open.
	Partitions int32
}

// DeleteTopics is DeleteLog for all partitions of some topics. Together they cost two
// syncs, and beside them each file what it takes to remove it.
func (d *Disk) DeleteTopics(topics []DeletedTopic) error {
	if len(topics) == 0 {
		return nil
	}
	var ids []TopicPartition // of open logs: the journal may have something of them
	defer func() {
		for _, id := range ids {
			if d.journal != nil {
				d.journal.Release(journal.Key(id))
			}
			d.forget(id)
		}
	}()
	for _, t := range topics {
		for p := range t.Partitions {
			id := TopicPartition{t.ID, p}
			if err := d.shut(id); err != nil {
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
	if err := d.commit.forget(ids...); err != nil {
		return err
	}
	for _, dir := range gone {
		if err := d.o.FS.RemoveAll(dir); err != nil {
			return err
		}
	}
	return nil
}
