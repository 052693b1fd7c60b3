package broker

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/wire"
)

// kafkas are the releases of Apache Kafka in order, as far back as served versions go.
var kafkas = []*kversion.Versions{
	kversion.V0_11_0(), kversion.V1_0_0(), kversion.V1_1_0(), kversion.V2_0_0(), kversion.V2_1_0(), kversion.V2_2_0(),
	kversion.V2_3_0(), kversion.V2_4_0(), kversion.V2_5_0(), kversion.V2_6_0(), kversion.V2_7_0(), kversion.V2_8_0(),
	kversion.V3_0_0(), kversion.V3_1_0(), kversion.V3_2_0(), kversion.V3_3_0(), kversion.V3_4_0(), kversion.V3_5_0(),
	kversion.V3_6_0(), kversion.V3_7_0(), kversion.V3_8_0(), kversion.V3_9_0(), kversion.V4_0_0(), kversion.V4_1_0(),
}

// lastCodes has the highest error code that each of kafkas knew.
var lastCodes = []int16{55, 60, 71, 72, 76, 81, 82, 87, 88, 88, 96, 104, 105, 106, 106, 108, 108, 112, 113, 119, 120, 127, 131, 133}

// spokenBy is the index of the first release that spoke a version of a key.
func spokenBy(key, version int16) int {
	for i, k := range kafkas {
		if highest, ok := k.LookupMaxKeyVersion(key); ok && highest >= version {
			return i
		}
	}
	return len(kafkas) - 1
}

// ends are the codes that only end what a client asked for, with no way to go on that it
// would take if it knew them. Kafka tells them to every version too.
var ends = codes(
	kerr.LogDirNotFound, kerr.SaslAuthenticationFailed, kerr.UnknownProducerID, kerr.DelegationTokenAuthorizationFailed,
	kerr.NonEmptyGroup, kerr.GroupIDNotFound, kerr.GroupSubscribedToTopic, kerr.GroupMaxSizeReached, kerr.UnsupportedAssignor,
	kerr.UnsupportedCompressionType, kerr.InvalidRecord, kerr.ElectionNotNeeded, kerr.NoReassignmentInProgress,
	kerr.ResourceNotFound, kerr.DuplicateResource, kerr.UnacceptableCredential, kerr.FeatureUpdateFailed, kerr.InvalidUpdateVersion,
	kerr.BrokerIDNotRegistered, kerr.DuplicateBrokerRegistration, kerr.StaleBrokerEpoch, kerr.IneligibleReplica,
	kerr.TransactionalIDNotFound, kerr.MismatchedEndpointType, kerr.UnsupportedEndpointType, kerr.InvalidRegularExpression,
)

// told are codes that some keys alone answer with, and the first version of each that
// does. Where that is not 0, the handler sees to it, or older versions cannot ask for
// what the code is about.
var told = map[*kerr.Error]map[int16]int16{
	kerr.KafkaStorageError:           {0: 0, 1: 0, 2: 0, 21: 0, 23: 0, 35: 0},   // what reads and writes partitions
	kerr.ProducerFenced:              {0: 0, 22: 0, 24: 0, 25: 0, 26: 0, 28: 0}, // transactions
	kerr.TransactionAbortable:        {0: 0, 22: 0, 24: 0, 25: 0, 26: 0, 28: 0}, //
	kerr.FencedMemberEpoch:           {8: 0, 9: 0, 28: 0, 68: 0},                // consumer groups
	kerr.StaleMemberEpoch:            {8: 0, 9: 0, 28: 0, 68: 0},                //
	kerr.FetchSessionTopicIDError:    {1: 13},                                   // the client changes between names and ids, so it knows 13
	kerr.FetchSessionIDNotFound:      {1: 7},                                    // fetch sessions
	kerr.InvalidFetchSessionEpoch:    {1: 7},                                    //
	kerr.FencedLeaderEpoch:           {1: 9, 2: 4, 23: 2},                       // the client names a leader epoch
	kerr.UnknownLeaderEpoch:          {1: 9, 2: 4, 23: 2},                       //
	kerr.MemberIDRequired:            {11: 4, 68: 0},                            // from JoinGroup 4 on
	kerr.FencedInstanceID:            {8: 7, 11: 5, 12: 3, 13: 3, 14: 3, 28: 3}, // the member is static
	kerr.UnreleasedInstanceID:        {68: 0},                                   //
	kerr.UnstableOffsetCommit:        {9: 7},                                    // asked for by require_stable
	kerr.ThrottlingQuotaExceeded:     {19: strictCreateTopics, 20: strictDeleteTopics, 37: strictCreatePartitions},
	kerr.EligibleLeadersNotAvailable: {43: 1}, // there is one replica
	kerr.PreferredLeaderNotAvailable: {43: 0}, //
	kerr.RebootstrapRequired:         {3: 13}, //

	kerr.InvalidRecordState:       {78: 0, 79: 0},
	kerr.ShareSessionNotFound:     {78: 0, 79: 0},
	kerr.InvalidShareSessionEpoch: {78: 0, 79: 0},
	kerr.ShareSessionLimitReached: {78: 0},
}

// codesInSources are the error codes that the log's code names: what may leave a
// handler.
func codesInSources(t *testing.T) []*kerr.Error {
	byName := map[string]*kerr.Error{}
	for code := range int16(1 << 10) {
		if err := kerr.TypedErrorForCode(code); err != nil {
			byName[strings.ToLower(strings.ReplaceAll(err.Message, "_", ""))] = err
		}
	}
	found := map[*kerr.Error]bool{}
	name := regexp.MustCompile(`\bkerr\.([A-Z]\w+)`)
	functions := []string{"Error", "ErrorForCode", "TypedErrorForCode"}
	only := []string{"wire/oldcodes.go", "broker/errors.go"} // what they list is told elsewhere, or not at all
	sources := os.DirFS("..")
	err := fs.WalkDir(sources, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || slices.Contains(only, path) {
			return err
		}
		text, err := fs.ReadFile(sources, path)
		for _, m := range name.FindAllSubmatch(text, -1) {
			known := byName[strings.ToLower(string(m[1]))]
			if known == nil && !slices.Contains(functions, string(m[1])) {
				t.Errorf("%s: which code is kerr.%s?", path, m[1])
			}
			if known != nil {
				found[known] = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b *kerr.Error) int { return int(a.Code - b.Code) })
}

// A kafkajs consumer of two topics died with "Unknown error code 100" when one of them was
// deleted: its Fetch has no topic ids, and neither had the releases that spoke it. This
// asks for every served version whether each code that a response may have was known to
// the clients that speak it.
func TestClientsKnowTheirErrorCodes(t *testing.T) {
	all := codesInSources(t)
	for _, h := range handlers() {
		r, _ := h.at(meta.LatestLevel())
		for v := max(r.min, h.served); v <= r.max; v++ {
			knows := lastCodes[spokenBy(h.key, v)]
			for _, err := range all {
				if keys, some := told[err]; some {
					if first, ok := keys[h.key]; !ok || v < first {
						continue
					}
				}
				if got := wire.CodeFor(h.key, v, err.Code); got > knows && !ends[got] {
					t.Errorf("%s v%d: %s is told as %s, which clients of that version do not know", kmsg.NameForKey(h.key), v, err.Message, errorName(got))
				}
			}
		}
	}
}

// Which code takes the place of which is a matter of what a client does with it.
func TestOldVersionsGetCodesThatTheyKnow(t *testing.T) {
	for _, c := range []struct {
		key, version int16
		code, want   *kerr.Error
	}{
		{0, 12, kerr.UnknownTopicID, kerr.UnknownTopicOrPartition},
		{0, 13, kerr.UnknownTopicID, kerr.UnknownTopicID},
		{1, 12, kerr.UnknownTopicID, kerr.UnknownTopicOrPartition},
		{1, 13, kerr.UnknownTopicID, kerr.UnknownTopicID},
		{2, 11, kerr.UnknownTopicID, kerr.UnknownTopicOrPartition},
		{2, 4, kerr.OffsetNotAvailable, kerr.LeaderNotAvailable},
		{2, 5, kerr.OffsetNotAvailable, kerr.OffsetNotAvailable},
		{0, 3, kerr.KafkaStorageError, kerr.NotLeaderForPartition},
		{0, 4, kerr.KafkaStorageError, kerr.KafkaStorageError},
		{1, 5, kerr.KafkaStorageError, kerr.NotLeaderForPartition},
		{0, 10, kerr.TransactionAbortable, kerr.InvalidTxnState},
		{0, 11, kerr.TransactionAbortable, kerr.TransactionAbortable},
		{0, 13, kerr.ProducerFenced, kerr.InvalidProducerEpoch}, // in every version, as in Kafka
		{22, 3, kerr.ProducerFenced, kerr.InvalidProducerEpoch},
		{22, 4, kerr.ProducerFenced, kerr.ProducerFenced},
		{26, 1, kerr.ProducerFenced, kerr.InvalidProducerEpoch},
		{28, 1, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable},
		{8, 8, kerr.StaleMemberEpoch, kerr.IllegalGeneration},
	} {
		if got := wire.CodeFor(c.key, c.version, c.code.Code); got != c.want.Code {
			t.Errorf("%s v%d: %s is told as %s, want %s", kmsg.NameForKey(c.key), c.version, c.code.Message, errorName(got), c.want.Message)
		}
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.SetVersion(11)
	resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{}, {ErrorCode: kerr.UnknownTopicID.Code}}}}
	wire.DowngradeCodes(resp)
	if got := resp.Topics[0].Partitions[1].ErrorCode; got != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("inside of a response: error %d", got)
	}
}
