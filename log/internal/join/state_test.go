package join

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
)

var update = flag.Bool("update", false, "rewrite golden files")

func TestStateGolden(t *testing.T) {
	const golden = "testdata/member.golden"
	s := state{Key: peer.Key{1}, Joined: true, Cluster: meta.ID{2}, NodeID: 3, Chain: []byte("der"),
		Listen: ":9190", Address: "c.example:9190", Seeds: map[int32]string{1: "a.example:9190"}, Retired: true}
	disk := vfstest.NewMem()
	if err := s.write(disk, "data"); err != nil {
		t.Fatal(err)
	}
	got, err := vfs.ReadFile(disk, "data/"+File, 1<<20)
	if *update {
		err = errors.Join(err, os.WriteFile(golden, got, 0o644))
	}
	if want, _ := os.ReadFile(golden); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s differs (-update rewrites it): %q, %v", golden, got, err)
	}
	if read, err := readState(disk, "data"); !reflect.DeepEqual(read, s) {
		t.Errorf("read %+v, %v", read, err)
	}
}

// A directory with nothing but this file must not found a cluster.
func TestStateWithoutDataIsRefused(t *testing.T) {
	for want, s := range map[string]state{
		"has not finished joining": {Joined: true},
		"has lost its data":        {Cluster: meta.ID{2}, NodeID: 1},
	} {
		disk := vfstest.NewMem()
		if err := s.write(disk, "data"); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(t.Context(), Options{FS: disk, DataDir: "data"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
