// Package search finds records in a topic, a page at a time and at a bounded cost.
//
// It keeps nothing between pages: a cursor holds the offsets that are left to read.
package search

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// MaxPartitions is how many partitions a search can cover. Their cursor must fit into a URL.
const MaxPartitions = 1024

// ErrCursor means that a cursor does not come from a search of the topic as it is now.
var ErrCursor = errors.New("the cursor is damaged, or the topic was recreated: start the search again")

// ErrSlowFilter means that the filter used up the time of a search.
var ErrSlowFilter = errors.New("the filter takes too long on these records: simplify it, or search by key as well")

// Query describes a page of records.
type Query struct {
	// Partitions belong to one topic. There is at least one.
	Partitions []client.TopicPartition
	// From is where to read forward from. If it is nil, the newest records come first.
	From *logview.Target
	// Cursor is the Next of the previous page, or the Newer of a page. It replaces From's offsets.
	Cursor    string
	Isolation client.Isolation
	// Key, unless nil, must equal a record's key, its JSON, or the hex of a binary key. All partitions are searched
	// for it, because producers disagree about how to hash keys.
	Key     []byte
	Filter  *Filter // nil accepts all records
	Decoder *Decoder
	// Limit is the size of a full page, and MaxScanned the number of records after which the
	// search returns what it has.
	Limit, MaxScanned int
}

// Page is the result of a Query.
type Page struct {
	// Records are merged by time. Those of one partition stay in order of offset.
	Records []Record `json:"records"`
	// Scanned counts the offsets that this page covers, and Remaining those that Next does.
	Scanned   int64  `json:"scanned"`
	Remaining int64  `json:"remaining"`
	Next      string `json:"next,omitempty"`
	// Newer is a cursor for the records that arrive after this search.
	Newer string `json:"newer"`
	// Limited is true if the search reached a limit, so that later pages may hold records
	// that belong on this one.
	Limited bool `json:"limited"`
	// FilterError describes the first record on which the filter failed. Those do not match.
	FilterError string   `json:"filter_error,omitempty"`
	Missing     []string `json:"missing"`
	// OpenTransaction is set if a search of committed records ends at one. Blocked describes it, if it hides the records of others.
	OpenTransaction bool   `json:"open_transaction,omitempty"`
	Blocked         string `json:"blocked,omitempty"`
}

// Run returns a page. Partitions that cannot be read are named in its Missing.
func Run(ctx context.Context, cl *client.Client, v *logview.View, q Query) (*Page, error) {
	topic := q.Partitions[0].Topic
	s := &scan{Query: q, hexKey: parseHex(q.Key), backward: q.From == nil}
	if err := s.position(ctx, v); err != nil {
		return nil, err
	}
	if err := s.run(ctx, cl); err != nil {
		return nil, err
	}
	page := &Page{Limited: s.limited, FilterError: s.filterError, Missing: s.missing()}
	var taken []int
	page.Records, taken = s.merge()
	if err := s.noteTransactions(ctx, cl, page); err != nil {
		page.Missing = append(page.Missing, err.Error())
	}
	next, newer := cursor{}, cursor{}
	for i, l := range s.lanes {
		rest := l.rest(taken[i])
		newer[l.Partition] = span{l.whole.to, unbounded}
		if l.whole.to == unbounded { // its leader did not answer: try the same offsets next time
			newer[l.Partition] = l.whole
			continue
		}
		page.Scanned += l.whole.size() - rest.size()
		page.Remaining += rest.size()
		if rest.size() > 0 {
			next[l.Partition] = rest
		}
	}
	page.Newer = newer.encode(v.TopicID(topic))
	if len(next) > 0 {
		page.Next = next.encode(v.TopicID(topic))
	}
	return page, nil
}

// position creates a lane for each partition, with the offsets that the query covers.
func (s *scan) position(ctx context.Context, v *logview.View) error {
	resumed, err := decodeCursor(s.Cursor, v.TopicID(s.Partitions[0].Topic))
	if err != nil {
		return err
	}
	var from logview.Target
	if s.From != nil && resumed == nil {
		from = *s.From
	}
	bounds, following := v.Bounds(ctx, s.Partitions, from, s.Isolation), resumed.follows()
	for _, tp := range s.Partitions {
		whole, known := resumed[tp.Partition]
		if resumed == nil || following && !known {
			whole = span{0, unbounded}
		}
		b := bounds[tp]
		if b.Err == nil {
			whole = span{max(whole.from, b.Target), min(whole.to, b.End)}
		}
		s.lanes = append(s.lanes, &lane{TopicPartition: tp, backward: s.backward, limit: s.Limit,
			whole: whole, unread: whole, end: b.End, step: int64(s.Limit), err: b.Err})
	}
	return nil
}

// noteTransactions tells a page what transactions hide from it, or else which of its records are not committed.
func (s *scan) noteTransactions(ctx context.Context, cl *client.Client, page *Page) error {
	if s.Isolation == client.ReadUncommitted {
		return markOutcomes(ctx, cl, s.Partitions[0].Topic, page.Records)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	stable := logrange.Offsets{}
	for _, l := range s.lanes {
		if l.err == nil {
			stable[l.TopicPartition] = l.end
		}
	}
	found, err := logrange.OpenTransactions(ctx, cl, stable, false)
	if err != nil {
		return fmt.Errorf("an open transaction may hide records: %w", err)
	}
	page.OpenTransaction, page.Blocked = len(found) > 0, logrange.BlockedText(found)
	return nil
}

// missing names the partitions that could not be read, by cause.
func (s *scan) missing() []string {
	byCause := map[string][]string{}
	for _, l := range s.lanes {
		if l.err != nil {
			byCause[l.err.Error()] = append(byCause[l.err.Error()], fmt.Sprint(l.Partition))
		}
	}
	sentences := []string{}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		noun := "partition"
		if len(byCause[cause]) > 1 {
			noun += "s"
		}
		sentences = append(sentences, fmt.Sprintf("records of %s %s are missing: %s", noun, strings.Join(byCause[cause], ", "), cause))
	}
	return sentences
}
