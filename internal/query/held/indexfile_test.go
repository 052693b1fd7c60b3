package held

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// golden is the file of sampleIndex: the header, a partition with a block, one without, and the checksum.
const golden = `
	4d525154 00000001 01000000000000000000000000000000 0000000000000002 00000002
	00000004 00000003 00000001
	0000000000000010 0000000000000018 0000000000000008
	0000000000000010 0000000000000017 00  7fffffffffffffff 8000000000000000 00
	0000000000000017 0000000000000000 00
	00000000 00000000 00000000
	4677548b`

func sampleIndex() *index {
	x := emptyIndex(2)
	x.topic.Partitions[0].LeaderEpoch, x.partitions[0].epoch = 4, 3
	x.add(0, blockOf(16, 24))
	return x
}

func TestIndexFileHasItsFormat(t *testing.T) {
	if got := hex.EncodeToString(sampleIndex().encode()); got != strings.Join(strings.Fields(golden), "") {
		t.Errorf("got %s", got)
	}
}

func TestDamagedIndexFileIsIgnored(t *testing.T) {
	x := sampleIndex()
	data := x.encode()
	if decodeIndex(data, x.header()) == nil {
		t.Fatal("the whole file is ignored")
	}
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1
		if decodeIndex(changed, x.header()) != nil || decodeIndex(data[:i], x.header()) != nil {
			t.Errorf("damage at byte %d is not noticed", i)
		}
	}
	x.fingerprint++
	if decodeIndex(data, x.header()) != nil {
		t.Error("the file of another column is used")
	}
}

func TestProcessesShareAnIndexFile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "index")
	save := func(from int64) {
		x := emptyIndex(1)
		x.keepIn(dir)
		x.unsaved = x.add(0, blockOf(from, from+100))
		x.save(nil)
	}
	var saving sync.WaitGroup
	for range 8 {
		saving.Go(func() { save(0) })
	}
	saving.Wait()
	unused, long := filepath.Join(dir, "unused"+indexSuffix), time.Now().Add(-keepFilesFor-time.Hour)
	if err := os.WriteFile(unused, nil, 0o600); err != nil || os.Chtimes(unused, long, long) != nil {
		t.Fatal("cannot write an old file:", err)
	}
	save(100)
	x := emptyIndex(1)
	x.keepIn(dir)
	x.mergeAll(x.readFile())
	if unknown, _ := x.count(0, 0, 200, AllTimes); unknown > 0 {
		t.Errorf("%d offsets are unknown", unknown)
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("got the files %v", files)
	}
}

func FuzzDecodeIndex(f *testing.F) {
	sample := sampleIndex().encode()
	f.Add(sample[:len(sample)-crc32.Size])
	f.Fuzz(func(t *testing.T, data []byte) {
		x := emptyIndex(2)
		stored := decodeIndex(binary.BigEndian.AppendUint32(slices.Clip(data), crc32.Checksum(data, castagnoli)), x.header())
		if stored == nil {
			return
		}
		if again := decodeIndex(stored.encode(), x.header()); again == nil || !bytes.Equal(again.encode(), stored.encode()) {
			t.Fatal("the index changes when it is written again")
		}
		x.merge(0, stored.partitions[0])
		if !inOrder(x.partitions[0].blocks) {
			t.Fatalf("got %+v", x.partitions[0].blocks)
		}
		offsetsRead(x, 100, Span{Low: 20, High: 30})
	})
}
