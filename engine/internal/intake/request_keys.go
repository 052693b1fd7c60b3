package intake

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// keyedRecords is how many of an intake's last records have their keys remembered. It bounds the memory, at about
// 80 bytes for each key, and what the first keyed request after a start waits for.
const keyedRecords = 1_000_000

type (
	requestKey     [connector.RequestKeyBytes]byte
	requestContent [connector.RequestContentBytes]byte
)

// requestID is the value of a connector.IntakeRequestPart.
type requestID struct {
	key     requestKey
	content requestContent
}

func parseRequestID(name, value []byte) (id requestID, ok bool) {
	if string(name) != connector.IntakeRequestPart || len(value) != len(id.key)+len(id.content) {
		return id, false
	}
	return requestID{requestKey(value), requestContent(value[len(id.key):])}, true
}

// idOf returns the ID in the last record of a request.
func idOf(records []connectors.IntakeRecord) (id requestID, ok bool) {
	for _, p := range records[len(records)-1].Parts {
		if id, ok = parseRequestID(p.Name, p.Value); ok {
			break
		}
	}
	return id, ok
}

// requestKeys is the keys of the requests among an intake's last records.
//
// A key is stored in the batch of its rows, so no crash separates them, and the intake is the only record of it. The
// writer reads what it has not written itself before each batch with a key. So it also knows the requests of an earlier
// run, of other workers, and of its own writes that seemed to fail. It cannot know one that is on its way to the log.
type requestKeys struct {
	topic    string
	next     int64 // the offset up to which the keys are known
	contents map[requestKey]requestContent
	order    []storedKey // oldest first
}

type storedKey struct {
	key    requestKey
	offset int64
}

// catchUp reads the keys up to the intake's end. After an error, the next call continues.
func (k *requestKeys) catchUp(ctx context.Context, c *client.Client, topic string) error {
	start, end, err := extent(ctx, c, topic, client.HighWatermark)
	if err != nil {
		return err
	}
	if topic != k.topic || end < k.next { // it was recreated
		*k = requestKeys{topic: topic, contents: map[requestKey]requestContent{}}
	}
	if k.next = max(k.next, start, end-keyedRecords); k.next == end {
		return nil
	}
	reader := logrange.Reader{Client: c, End: logrange.StopAtEnd}
	return reader.ReadPartition(ctx, client.TopicPartition{Topic: topic}, k.next, end, func(r *client.Records) error {
		for h := r.Headers(); h.Next(); {
			if id, ok := parseRequestID(h.Key, h.Value); ok {
				k.add(id, r.Offset)
			}
		}
		k.next = r.Offset + 1
		return nil
	})
}

// stored notes a batch that this worker has written, unless other records precede it, which catchUp must read.
func (k *requestKeys) stored(batch []*request, at span) {
	if batch[0].topic != k.topic || at.end-at.offsets != k.next {
		return
	}
	for _, r := range batch {
		k.next += int64(len(r.records))
		if r.keyed {
			k.add(r.id, k.next-1)
		}
	}
}

func (k *requestKeys) add(id requestID, offset int64) {
	for len(k.order) > 0 && k.order[0].offset <= offset-keyedRecords {
		delete(k.contents, k.order[0].key)
		k.order = k.order[1:]
	}
	if _, known := k.contents[id.key]; !known {
		k.contents[id.key], k.order = id.content, append(k.order, storedKey{id.key, offset})
	}
}

// sift answers the requests whose keys are in the intake. It divides the others into those to store, and their
// repeats, which must wait for the same outcome.
func (k *requestKeys) sift(batch []*request) (fresh, repeats []*request) {
	pending := map[requestKey]requestContent{}
	for _, r := range batch {
		content, isStored := k.contents[r.id.key]
		first, isPending := pending[r.id.key]
		switch {
		case !r.keyed:
			fresh = append(fresh, r)
		case isStored && content == r.id.content:
			r.done <- nil
		case isPending && first == r.id.content:
			repeats = append(repeats, r)
		case isStored || isPending:
			r.done <- connector.ErrKeyReused
		default:
			fresh, pending[r.id.key] = append(fresh, r), r.id.content
		}
	}
	return fresh, repeats
}
