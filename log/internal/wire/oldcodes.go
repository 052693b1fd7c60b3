package wire

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// olderCode replaces an error code for request versions that predate it. Clients treat
// unknown codes as fatal: a kafkajs consumer stops permanently, on all its topics.
type olderCode struct {
	code *kerr.Error
	// older is the code for older versions.
	older *kerr.Error
	// since has the first version of each key whose clients know the code.
	since map[int16]int16
	// others is that version for all other keys: 0, or never.
	others int16
}

// never is a version that no key has.
const never = 1<<15 - 1

// olderCodes is indexed by code. Fatal codes need no entry, as unknown ones are fatal too.
var olderCodes = func() map[int16]*olderCode {
	codes := map[int16]*olderCode{}
	for _, o := range []olderCode{
		{code: kerr.CoordinatorLoadInProgress, older: kerr.CoordinatorNotAvailable, since: map[int16]int16{28: 2}}, // KAFKA-7296
		{code: kerr.KafkaStorageError, older: kerr.NotLeaderForPartition, // KIP-112, Kafka 1.0
			since: map[int16]int16{0: 4, 1: 6, 2: 3, 3: 5, 21: 1, 23: 2, 35: 1}},
		{code: kerr.OffsetNotAvailable, older: kerr.LeaderNotAvailable, since: map[int16]int16{2: 5}, others: never}, // KIP-207
		{code: kerr.ProducerFenced, older: kerr.InvalidProducerEpoch, // KIP-588, Kafka 2.7
			since: map[int16]int16{0: never, 22: 4, 24: 2, 25: 2, 26: 2, 28: never}},
		// KIP-516: a client knows these where its requests have topic ids.
		{code: kerr.UnknownTopicID, older: kerr.UnknownTopicOrPartition, since: withTopicIDs, others: never},
		{code: kerr.InconsistentTopicID, older: kerr.UnknownTopicOrPartition, since: withTopicIDs, others: never},
		// KIP-848: members of classic groups have generations.
		{code: kerr.FencedMemberEpoch, older: kerr.IllegalGeneration, since: withMemberEpochs, others: never},
		{code: kerr.StaleMemberEpoch, older: kerr.IllegalGeneration, since: withMemberEpochs, others: never},
		{code: kerr.TransactionAbortable, older: kerr.InvalidTxnState, // KIP-890, Kafka 3.8
			since: map[int16]int16{0: 11, 10: 5, 22: 5, 24: 5, 25: 4, 26: 4, 28: 4}},
	} {
		codes[o.code.Code] = &o
	}
	return codes
}()

// withTopicIDs has the first version of each key that uses topic ids.
var withTopicIDs = map[int16]int16{0: 13, 1: 13, 3: 12, 8: 10, 9: 10, 20: 6, 28: 6, 78: 0, 79: 0}

// withMemberEpochs has the first version of each key that uses member epochs.
var withMemberEpochs = map[int16]int16{8: 9, 9: 9, 68: 0, 76: 0}

// CodeFor returns the equivalent of code that clients of a key and version understand.
func CodeFor(key, version, code int16) int16 {
	o := olderCodes[code]
	if o == nil {
		return code
	}
	since, ok := o.since[key]
	if !ok {
		since = o.others
	}
	if version >= since {
		return code
	}
	return CodeFor(key, version, o.older.Code)
}

// DowngradeCodes applies CodeFor to every error code in resp, so that handlers and
// coordinators need not consider versions.
func DowngradeCodes(resp kmsg.Response) {
	v := reflect.ValueOf(resp).Elem()
	if c := codesOf(v.Type()); !c.clean(v) {
		c.replace(v, func(code int16) int16 { return CodeFor(resp.Key(), resp.GetVersion(), code) })
	}
}
