package meta

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/quota"
	"github.com/millrace/millrace/log/internal/sasl"
)

var update = flag.Bool("update", false, "rewrite golden files")

// examples is one record of every kind, with every field set.
func examples() []Record {
	tags := []field.Tag{{Number: 3, Value: []byte("new")}, {Number: 900, Value: []byte{}}}
	return []Record{
		&Cluster{ID: testID(1)},
		&Feature{Name: FeatureVersion, Level: 1},
		&Broker{NodeID: 1, Directory: testID(2), Incarnation: testID(3), Epoch: 7, PreviousEpoch: -1, Rack: "r1",
			Listeners:  []Listener{{Name: "plain", Host: "127.0.0.1", Port: 9092, Protocol: "plaintext"}},
			Features:   []FeatureRange{{Name: FeatureVersion, Min: 1, Max: 1}},
			SyncPolicy: "always"},
		&TopicRecord{ID: testID(4), Name: "clicks", Internal: true},
		&TopicRemoval{ID: testID(4)},
		&Partition{Topic: testID(4), Index: 2, Replicas: []Replica{{1, testID(2)}, {2, testID(5)}}, ISR: []int32{1},
			ELR: []int32{2}, LastKnownLeader: -1, Leader: 1, LeaderEpoch: 8, Epoch: 9},
		&Config{Resource: ResourceTopic, Topic: testID(4), NodeID: -1, Key: "retention.ms", Value: "1000"},
		&Config{Resource: ResourceBroker, NodeID: -1, Key: "k", Remove: true},
		&ProducerIDBlock{Next: 2000, NodeID: 1, BrokerEpoch: 7},
		&ClientQuota{Entity: quota.Entity{User: quota.Named("ada"), ClientID: quota.Default}, Key: quota.RequestPercentage, Value: 12.5},
		&ClientQuota{Entity: quota.Entity{IP: quota.Named("10.0.0.1")}, Key: quota.ConnectionCreationRate, Remove: true},
		&ACL{ID: testID(6), Entry: acl.Entry{Resource: acl.Topic, Name: "clicks-", Pattern: acl.Prefixed, Principal: "User:ada", Host: "*",
			Operation: acl.Read, Permission: acl.Allow}},
		&ACL{ID: testID(6), Remove: true},
		&ScramCredential{User: "ada", Mechanism: sasl.ScramSHA512, Credential: sasl.Credential{Salt: []byte("salt"),
			StoredKey: []byte{1, 2, 255}, ServerKey: []byte{3, 4, 254}, Iterations: 4096}},
		&ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true},
		&GroupConfig{Group: "shop", Key: GroupSessionKey, Value: "50000"},
		&GroupConfig{Group: "shop", Key: GroupHeartbeatKey, Remove: true},
		&Authority{Certificate: []byte("der"), Key: [32]byte{1, 31: 2}},
		&Invitation{Hash: "hash", ExpiresMs: 3_600_000, UsedBy: 2},
		&Invitation{Hash: "hash", Remove: true},
		&Cluster{ID: testID(1), Tags: tags},
		&Broker{NodeID: 2, Directory: testID(5), Incarnation: testID(3), PreviousEpoch: SameBoot, Fenced: true, Retiring: true},
		&Partition{Topic: testID(4), Replicas: []Replica{{1, testID(2)}, {2, testID(5)}}, ISR: []int32{1}, LastKnownLeader: -1,
			Leader: 1, LeaderEpoch: 8, Epoch: 9, UncleanEpoch: 7, Target: []int32{2, 3}, Adding: []int32{2}, Fresh: true},
		&BrokerChange{NodeID: 2, Draining: true, Impaired: true},
		&Node{NodeID: 2, Directory: testID(5), Address: "b.example:9190"},
		&NodeRemoval{NodeID: 2},
		&Recovery{Count: 1, NodeID: 1, Lost: []int32{2, 3}},
		&Tier{ID: testID(7)},
		&Tier{ID: testID(7), Chosen: Marker{9, testID(8), 70, 6000, 500}, Seen: Marker{8, testID(9), 60, 5500, 500}, Claimed: 5, Disowned: true},
		&TierState{Topic: testID(4), Index: 2, Generation: 3, Start: 10, End: 90, Last: 1<<63 + 1, LastEpoch: 8, MaxMs: 5000, UploadedBytes: 700, ExpiredBytes: 60},
		&TierPurge{Topic: testID(4), Generation: 3, Done: true},
		&Backup{Number: 7, TimeMs: 1_700_000_000_000},
	}
}

// TestRecordsGolden fixes the layout: a change of this file breaks every cluster
// that exists.
func TestRecordsGolden(t *testing.T) {
	var b strings.Builder
	for _, r := range examples() {
		fmt.Fprintf(&b, "%T\n%s\n", r, hex.EncodeToString(AppendRecord(nil, r)))
	}
	fmt.Fprintf(&b, "entry of the last two\n%s\n", hex.EncodeToString(EncodeEntry([][]byte{
		AppendRecord(nil, examples()[0]), AppendRecord(nil, examples()[1])})))
	golden(t, "testdata/records.golden", b.String())
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(name, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (-update rewrites it):\n%s", name, got)
	}
}

func TestRecordsRoundTrip(t *testing.T) {
	var all []byte
	for _, r := range examples() {
		b := AppendRecord(nil, r)
		got, rest, err := DecodeRecord(b)
		if err != nil || len(rest) != 0 || !reflect.DeepEqual(got, r) {
			t.Errorf("%#v\nbecame %#v, %d bytes left, %v", r, got, len(rest), err)
		}
		for cut := range b {
			if _, _, err := DecodeRecord(b[:cut]); !errors.Is(err, field.ErrMalformed) {
				t.Fatalf("%T cut at %d of %d: %v", r, cut, len(b), err)
			}
		}
		all = append(all, b...)
	}
	if got, err := DecodeRecords(all); err != nil || len(got) != len(examples()) {
		t.Errorf("%d records, %v", len(got), err)
	}
}

func TestUnknownRecordsStopTheNode(t *testing.T) {
	known := AppendRecord(nil, &Feature{Name: "f"})
	for name, b := range map[string][]byte{
		"type":       {99, 1, 0},
		"large type": {0xff, 0xff, 0xff, 0x7f, 1, 0},
		"version":    append([]byte{byte(TypeFeature), 2}, known[2:]...),
	} {
		if _, _, err := DecodeRecord(b); !errors.Is(err, ErrUnknownRecord) {
			t.Errorf("unknown %s: %v", name, err)
		}
	}
}

func TestEntryChecksItsSum(t *testing.T) {
	entry := EncodeEntry([][]byte{AppendRecord(nil, &Feature{Name: "f", Level: 1})})
	for i := range entry {
		flipped := bytes.Clone(entry)
		flipped[i] ^= 0x10
		_, err := DecodeEntry(flipped)
		if i == 0 && !errors.Is(err, ErrUnknownRecord) || i > 0 && !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit flipped in byte %d: %v", i, err)
		}
	}
	if _, err := DecodeEntry(entry[:3]); !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}

// FuzzDecodeRecord feeds arbitrary bytes: no panic, a bounded allocation, and what
// is accepted is written back to something that means the same.
func FuzzDecodeRecord(f *testing.F) {
	for _, r := range examples() {
		f.Add(AppendRecord(nil, r))
	}
	f.Add([]byte{byte(TypePartition), 1, 0xff, 0xff, 0x3f})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, _, err := DecodeRecord(b)
		if err != nil {
			if !errors.Is(err, field.ErrMalformed) && !errors.Is(err, ErrUnknownRecord) {
				t.Fatalf("error of no kind: %v", err)
			}
			return
		}
		again, rest, err := DecodeRecord(AppendRecord(nil, r))
		if err != nil || len(rest) != 0 || !reflect.DeepEqual(again, r) {
			t.Fatalf("%#v\nbecame %#v, %v", r, again, err)
		}
	})
}

func testID(n byte) ID { return ID{n, 1, 2, 3, 4, 5, 0x40, n, 0x80} }
