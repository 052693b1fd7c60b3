package held

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/vfs"
)

// An index's file is big endian:
//
//	indexHeader
//	for each partition: partitionHeader, and its blocks
//	CRC-32C of all that
const (
	indexMagic   = "MRQT"
	indexVersion = 1
	indexSuffix  = ".times"

	maxIndexBytes = 64 << 20
	// saveEvery bounds the work that is lost if the process is killed during a load.
	saveEvery = 2 * time.Second
	// keepFilesFor is how long a file outlives its last use. Nothing else tells that its topic is gone.
	keepFilesFor = 30 * 24 * time.Hour
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type indexHeader struct {
	Magic       [4]byte
	Version     uint32
	TopicID     [16]byte
	Fingerprint uint64
	Partitions  uint32
}

type partitionHeader struct {
	LeaderEpoch, BatchEpoch int32
	Blocks                  uint32
}

// keepIn gives the index a file in a directory, unless that is "".
func (x *index) keepIn(dir string) {
	if dir != "" && x.topic.ID != [16]byte{} {
		x.path = filepath.Join(dir, fmt.Sprintf("%x-%016x%s", x.topic.ID, x.fingerprint, indexSuffix))
	}
}

// load adds what the file has. Like save, it ignores every failure of the disk.
func (x *index) load(ctx context.Context, cluster client.Cluster) {
	stored := x.readFile()
	if stored == nil {
		return
	}
	stored.cutTo(ctx, cluster, x.topic)
	switch err := stored.checkLog(ctx, cluster, x.topic.Name); {
	case err == nil:
		x.mergeAll(stored)
		_ = os.Chtimes(x.path, time.Time{}, time.Now())
	case errors.Is(err, errOtherLog):
		_ = os.Remove(x.path)
	}
}

// adopt adds the blocks of another index with the same header.
func (x *index) adopt(ctx context.Context, cluster client.Cluster, other *index) {
	valid := &index{topic: other.topic, partitions: slices.Clone(other.partitions)}
	valid.cutTo(ctx, cluster, x.topic)
	x.mergeAll(valid)
}

// cutTo drops the blocks that a topic's present leaders may lack. New leaders may have cut off the log's end and written
// other records there. So it asks them how far their log is the log of the index's last batch (KIP-320).
func (x *index) cutTo(ctx context.Context, cluster client.Cluster, now *client.Topic) {
	for i := range x.partitions {
		p := &x.partitions[i]
		if len(p.blocks) == 0 || x.topic.Partitions[i].LeaderEpoch == now.Partitions[i].LeaderEpoch {
			continue
		}
		epoch, end, err := logrange.EpochEnd(ctx, cluster, now, int32(i), p.epoch)
		if err != nil || epoch != p.epoch {
			end = 0
		}
		p.blocks = p.blocks[:p.find(end)]
	}
}

func (x *index) mergeAll(other *index) {
	for i, p := range other.partitions {
		x.merge(i, p)
	}
}

func (x *index) merge(partition int, other indexPartition) {
	for _, b := range other.blocks {
		x.partitions[partition].epoch = max(x.partitions[partition].epoch, other.epoch)
		x.add(partition, b)
	}
}

// save writes the file, if the index has learned enough to pay for that. Processes replace the file as a whole, each with what
// it finds there. If two do so at once, the blocks of one are missing until its next save.
func (x *index) save(starts logrange.Offsets) {
	if x.path == "" || x.unsaved < x.blockRecords+x.bytes()/blockBytes {
		return
	}
	x.unsaved, x.savedAt = 0, time.Now()
	stored := x.readFile()
	for i := range x.partitions {
		if stored != nil && logrange.SameOffsets(stored.topic, x.topic) {
			x.merge(i, stored.partitions[i])
		}
		x.trim(i, starts[client.TopicPartition{Topic: x.topic.Name, Partition: int32(i)}])
	}
	dir := filepath.Dir(x.path)
	_ = os.Mkdir(dir, 0o700)
	defer removeUnused(dir)
	f, err := os.CreateTemp(dir, "*"+vfs.TempSuffix)
	if err != nil {
		return
	}
	_, err = f.Write(x.encode()) // without a sync, since the checksum shows what a crash has left
	if cmp.Or(err, f.Close()) != nil || os.Rename(f.Name(), x.path) != nil {
		_ = os.Remove(f.Name())
	}
}

// readFile returns nil unless the file has an index with the same header.
func (x *index) readFile() *index {
	if x.path == "" {
		return nil
	}
	data, err := vfs.ReadFile(vfs.OS(), x.path, maxIndexBytes)
	if err != nil {
		return nil
	}
	return decodeIndex(data, x.header())
}

func (x *index) header() indexHeader {
	return indexHeader{[4]byte([]byte(indexMagic)), indexVersion, x.topic.ID, x.fingerprint, uint32(len(x.partitions))}
}

func (x *index) encode() (data []byte) {
	add := func(v any) { data, _ = binary.Append(data, binary.BigEndian, v) } // all have a fixed size
	add(x.header())
	for i, p := range x.partitions {
		add(partitionHeader{x.topic.Partitions[i].LeaderEpoch, p.epoch, uint32(len(p.blocks))})
		add(p.blocks)
	}
	add(crc32.Checksum(data, castagnoli))
	return data
}

// decodeIndex returns the topic and the partitions of a file, or nil if it is damaged or has another header.
func decodeIndex(data []byte, want indexHeader) *index {
	end := len(data) - crc32.Size
	if end < 0 || crc32.Checksum(data[:end], castagnoli) != binary.BigEndian.Uint32(data[end:]) {
		return nil
	}
	data = data[:end]
	take := func(v any) bool {
		n, err := binary.Decode(data, binary.BigEndian, v)
		data = data[n:]
		return err == nil
	}
	var header indexHeader
	if !take(&header) || header != want {
		return nil
	}
	x := &index{topic: &client.Topic{ID: header.TopicID}, fingerprint: header.Fingerprint}
	for range header.Partitions {
		var h partitionHeader
		if !take(&h) || int64(h.Blocks) > int64(len(data)/binary.Size(block{})) {
			return nil
		}
		blocks := make([]block, h.Blocks)
		if !take(blocks) || !inOrder(blocks) {
			return nil
		}
		x.topic.Partitions = append(x.topic.Partitions, client.Partition{LeaderEpoch: h.LeaderEpoch})
		x.partitions = append(x.partitions, indexPartition{h.BatchEpoch, blocks})
	}
	if len(data) > 0 {
		return nil
	}
	return x
}

func inOrder(blocks []block) bool {
	var next int64
	for _, b := range blocks {
		if b.From < next || b.Until <= b.From {
			return false
		}
		next = b.Until
	}
	return true
}

// removeUnused deletes the files that no process has loaded or saved for keepFilesFor.
func removeUnused(dir string) {
	entries, _ := os.ReadDir(dir) // it need not exist
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && slices.Contains([]string{indexSuffix, vfs.TempSuffix}, filepath.Ext(e.Name())) && time.Since(info.ModTime()) > keepFilesFor {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}
