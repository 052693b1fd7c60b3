package tier

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

var update = flag.Bool("update", false, "rewrite golden files")

var clicks = meta.PartitionRef{Topic: meta.ID{4}}

func exampleManifest(t testing.TB, more ...meta.Record) *Manifest {
	im, err := meta.NewImage().Apply(90, append([]meta.Record{
		&meta.Cluster{ID: meta.ID{1}},
		&meta.Feature{Name: meta.FeatureVersion, Level: meta.RecoveryLevel},
		&meta.Tier{ID: meta.ID{2}},
		&meta.TopicRecord{ID: clicks.Topic, Name: "clicks"},
		&meta.Partition{Topic: clicks.Topic, Replicas: []meta.Replica{{NodeID: 1}}, ISR: []int32{1}, Leader: 1, LeaderEpoch: 8},
	}, more...))
	if err != nil {
		t.Fatal(err)
	}
	return &Manifest{BackupName{7, 1_700_000_000_000}, im, map[meta.PartitionRef]BackupChain{
		clicks: {Start: 10, End: 90, Bytes: 7000, LeaderEpoch: 8, HorizonStamp: -3, Last: 1<<63 + 1, Previous: 5, LastFrom: 80, LastBytes: 600}}}
}

// A change of the golden file makes every existing backup unreadable.
func TestManifestGolden(t *testing.T) {
	const file = "testdata/manifest.golden"
	m := exampleManifest(t, &meta.Authority{Certificate: []byte("secret"), Key: [32]byte{1}}, &meta.Invitation{Hash: "secret"})
	frame := m.encode()
	if *update {
		if err := os.WriteFile(file, []byte(hex.Dump(frame)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || hex.Dump(frame) != string(want) || bytes.Contains(frame, []byte("secret")) {
		t.Errorf("%v; the manifest is\n%s", err, hex.Dump(frame))
	}
	got, err := decodeManifest(frame)
	if err != nil || got.BackupName != m.BackupName || !maps.Equal(got.Chains, m.Chains) || got.Image.Index() != 90 ||
		got.Image.Fingerprint() != exampleManifest(t).Image.Fingerprint() {
		t.Errorf("decoded %+v: %v", got, err)
	}
}

func TestEveryRecordIsBackedUpOrKnownToBeLeftOut(t *testing.T) {
	leftOut := []meta.RecordType{meta.TypeAuthority, meta.TypeInvitation, meta.TypeBrokerChange} // no image has the last
	level, _ := meta.LevelOf(meta.LatestLevel())
	for kind := range level.Records {
		if slices.Contains(backedUp, kind) == slices.Contains(leftOut, kind) {
			t.Errorf("decide whether readers of the bucket may see records of type %d", kind)
		}
	}
}

func TestDamagedManifestIsRefused(t *testing.T) {
	frame := exampleManifest(t).encode()
	for i := range frame {
		flipped := slices.Clone(frame)
		flipped[i] ^= 0x10
		for _, damaged := range [][]byte{flipped, frame[:i]} {
			if _, err := decodeManifest(damaged); !segment.IsUndecodable(err) {
				t.Fatalf("damage at byte %d: %v", i, err)
			}
		}
	}
	newer := exampleManifest(t, &meta.Feature{Name: meta.FeatureVersion, Level: 99})
	if _, err := decodeManifest(newer.encode()); !errors.Is(err, segment.ErrNewer) {
		t.Errorf("at a later feature level: %v", err)
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(exampleManifest(f).encode()[segment.FrameHeaderSize:])
	f.Fuzz(func(t *testing.T, payload []byte) {
		m, err := decodeManifest(segment.AppendFrame(nil, kindManifest, payload))
		if segment.IsUndecodable(err) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		if again, err := decodeManifest(m.encode()); err != nil || !maps.Equal(again.Chains, m.Chains) {
			t.Fatalf("encoded again: %v", err)
		}
	})
}
