package storage

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// TestAMissingPartitionIsNotBegunAgain: half a restore, or somebody's rm, became an empty
// partition without a word. It is damage, nothing is made in its place, and it opens when
// its files are back, or when the operator accepts the loss.
func TestAMissingPartitionIsNotBegunAgain(t *testing.T) {
	for _, clean := range []bool{true, false} {
		for _, left := range []string{"nothing", "an empty directory", "all but the segments"} {
			t.Run(left, func(t *testing.T) {
				m := vfs.NewMem()
				n := openDisk(t, m)
				l := openTestLog(t, n, Config{})
				dir := l.dir.path
				durable(t, l, mustAppend(t, l, plainBatch("x")).LastOffset+1)
				whole := m.KillClone()
				if clean {
					if err := n.Close(1); err != nil {
						t.Fatal(err)
					}
					whole = m.KillClone()
				}
				broken := whole.KillClone()
				switch left {
				case "all but the segments":
					names, err := broken.List(dir)
					if err != nil {
						t.Fatal(err)
					}
					for _, name := range names {
						if strings.HasSuffix(name, segment.LogSuffix) {
							if err := broken.Remove(dir + "/" + name); err != nil {
								t.Fatal(err)
							}
						}
					}
				default:
					if err := broken.RemoveAll(dir); err != nil {
						t.Fatal(err)
					}
					if left != "nothing" {
						if err := broken.MkdirAll(dir); err != nil {
							t.Fatal(err)
						}
					}
				}
				before, _ := broken.List(dir)
				n = openDisk(t, broken)
				for range 2 { // the first attempt leaves nothing that the second takes for a log
					if _, err := n.ReopenLog(topic, 0, Config{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), dir) {
						t.Fatalf("opened: %v", err)
					}
				}
				if after, _ := broken.List(dir); len(after) > len(before) {
					t.Fatalf("%q were made beside %q", after, before)
				}
				if err := vfs.MkdirAll(broken, dir); err != nil {
					t.Fatal(err)
				}
				if err := vfs.WriteFile(broken, dir+"/"+acceptFile, nil); err != nil {
					t.Fatal(err)
				}
				l, err := n.ReopenLog(topic, 0, Config{})
				if err != nil || l.LogEnd() != 0 {
					t.Fatalf("with the loss accepted: %v", err)
				}
				mustAppend(t, l, plainBatch("y"))
				if _, err := broken.Stat(dir + "/" + acceptFile); err == nil {
					t.Fatal("the next loss would be accepted as well")
				}
				l, err = openDisk(t, whole).ReopenLog(topic, 0, Config{})
				if err != nil || l.LogEnd() != 1 {
					t.Fatalf("restored: %v", err)
				}
			})
		}
	}
}

// TestFilesRemovedUnderTheNode: somebody deletes a partition's directory while the node
// runs. That partition is damaged; the disk is well, and so are the others.
func TestFilesRemovedUnderTheNode(t *testing.T) {
	m := vfs.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{SegmentBytes: 100})
	other, err := n.OpenLog(topic, 1, Config{})
	if err != nil {
		t.Fatal(err)
	}
	durable(t, l, mustAppend(t, l, plainBatch("x", strings.Repeat("x", 100))).LastOffset+1)
	if err := m.RemoveAll(l.dir.path); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Append(plainBatch("y"), AppendOptions{}); !errors.Is(err, ErrCorrupt) || errors.Is(err, ErrFailed) {
		t.Fatalf("append: %v", err)
	}
	durable(t, other, mustAppend(t, other, plainBatch("z")).LastOffset+1)
	if n.Err() != nil || len(n.fatal) > 0 {
		t.Fatal(n.Err())
	}
}

// TestMakeLogKeepsWhatIsThere: it is for partitions that may be new.
func TestMakeLogKeepsWhatIsThere(t *testing.T) {
	m := vfs.NewMem()
	n := openDisk(t, m)
	if err := n.MakeLog(topic, 0); err != nil {
		t.Fatal(err)
	}
	l, err := n.ReopenLog(topic, 0, Config{})
	if err != nil {
		t.Fatal(err)
	}
	durable(t, l, mustAppend(t, l, plainBatch("x")).LastOffset+1)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := n.MakeLog(topic, 0); err != nil {
		t.Fatal(err)
	}
	if l, err = n.ReopenLog(topic, 0, Config{}); err != nil || l.LogEnd() != 1 {
		t.Fatal(err)
	}
}
