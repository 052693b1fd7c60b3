package logapi

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/search"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

const (
	defaultPageRecords = 50
	maxPageRecords     = 500
	maxScannedRecords  = 1_000_000
	// recordBytes is how much of a single record's value a browser lays out without a pause.
	recordBytes = 128 << 10
	// maxReads bounds the memory and processor time that searches take from the node.
	maxReads = 4
)

// readSlots holds a token for each request that is reading records.
type readSlots chan struct{}

func (s readSlots) limit(handle handler) handler {
	return func(r *api.Request, v *logview.View) (any, error) {
		select {
		case s <- struct{}{}:
			defer func() { <-s }()
			return handle(r, v)
		case <-r.Context().Done():
			return nil, api.Errorf(http.StatusTooManyRequests, "the limit of %d concurrent searches is reached; try again", maxReads)
		}
	}
}

func searchRecords(r *api.Request, v *logview.View) (any, error) {
	q, err := parseQuery(r)
	if err != nil {
		return nil, err
	}
	if q.Partitions, err = selectPartitions(r, v, r.PathValue("topic")); err != nil {
		return nil, err
	}
	if n := len(q.Partitions); n > search.MaxPartitions {
		return nil, badRequest("the topic has %d partitions and a search covers at most %d: choose a partition", n, search.MaxPartitions)
	}
	page, err := search.Run(r.Context(), r.Client(), v, q)
	return page, readError(r, err)
}

// parseQuery reads all of a search but its partitions.
func parseQuery(r *api.Request) (q search.Query, err error) {
	params := r.URL.Query()
	limit, limitErr := r.Int("limit", defaultPageRecords, 1, maxPageRecords)
	scanned, scannedErr := r.Int("max_scanned", maxScannedRecords, 1, maxScannedRecords)
	if err := cmp.Or(limitErr, scannedErr); err != nil {
		return q, err
	}
	q = search.Query{Cursor: params.Get("cursor"), Limit: int(limit), MaxScanned: int(scanned), Decoder: search.NewDecoder(r.Registry(), r.PathValue("topic"))}
	switch level := params.Get("isolation"); level {
	case "", "read_committed":
		q.Isolation = client.ReadCommitted
	case "read_uncommitted":
	default:
		return q, badRequest("isolation is %.40q: use read_committed or read_uncommitted", level)
	}
	if from := params.Get("from"); from != "" && from != "end" {
		q.From = new(logview.Target)
		if *q.From, err = parseTarget(r, "from"); err != nil {
			return q, err
		}
	}
	if params.Has("key") {
		q.Key = []byte(params.Get("key"))
	}
	if text := params.Get("filter"); text != "" {
		q.Filter, err = parseFilter(text)
	}
	return q, err
}

func parseFilter(text string) (*search.Filter, error) {
	filter, err := search.NewFilter(text)
	if err == nil {
		return filter, nil
	}
	e, ok := errors.AsType[*expr.Error](err)
	if !ok {
		return nil, badRequest("invalid filter: %v", err)
	}
	p := &api.Problem{Title: "Invalid filter", Status: http.StatusBadRequest, Detail: e.Msg, Position: &api.Position{From: e.From, To: e.To}}
	if e.Hint != "" {
		p.Detail += "; " + e.Hint
	}
	return nil, p
}

func parseTarget(r *api.Request, param string) (logview.Target, error) {
	text := r.URL.Query().Get(param)
	target, err := logview.ParseTarget(text, time.Now())
	if err != nil {
		return target, badRequest("%s is %.40q: %v", param, text, err)
	}
	return target, nil
}

// selectPartitions returns the partition that the query names, or all of the topic's.
func selectPartitions(r *api.Request, v *logview.View, topic string) ([]client.TopicPartition, error) {
	partition, err := r.Int("partition", -1, 0, math.MaxInt32)
	switch {
	case err != nil:
		return nil, err
	case partition < 0:
		return v.Select(topic)
	}
	return v.Select(topic, int32(partition))
}

func getRecord(r *api.Request, v *logview.View) (any, error) {
	found, err := readRecord(r, v)
	if err != nil {
		return nil, err
	}
	return found.Show(r.Context(), r.Client(), search.NewDecoder(r.Registry(), r.PathValue("topic")), recordBytes), nil
}

func downloadRecord(r *api.Request, v *logview.View) (any, error) {
	part := r.PathValue("part")
	if part != "key" && part != "value" {
		return nil, api.Errorf(http.StatusNotFound, "a record has no %.40q: use key or value", part)
	}
	found, err := readRecord(r, v)
	if err != nil {
		return nil, err
	}
	data := found.Value
	if part == "key" {
		data = found.Key
	}
	if data == nil {
		return nil, api.Errorf(http.StatusNotFound, "the record's %s is null", part)
	}
	return api.Bytes(data), nil
}

// readRecord returns the record that the path names.
func readRecord(r *api.Request, v *logview.View) (*search.Found, error) {
	partition, partitionErr := strconv.ParseUint(r.PathValue("partition"), 10, 31)
	offset, offsetErr := strconv.ParseUint(r.PathValue("offset"), 10, 63)
	if partitionErr != nil || offsetErr != nil {
		return nil, badRequest("the partition and the offset must be whole numbers, 0 or more")
	}
	chosen, err := v.Select(r.PathValue("topic"), int32(partition))
	if err != nil {
		return nil, err
	}
	found, err := search.Read(r.Context(), r.Client(), chosen[0], int64(offset))
	if errors.Is(err, search.ErrNoRecord) {
		err = api.Errorf(http.StatusNotFound, "%s has no record at offset %d; retention or compaction may have removed it", chosen[0], offset)
	}
	return found, readError(r, err)
}

func readError(r *api.Request, err error) error {
	switch {
	case errors.Is(err, client.ErrNotAuthorized):
		return api.Errorf(http.StatusForbidden, "this user lacks READ on topic %s; an administrator can grant it with millrace acl create", r.PathValue("topic"))
	case errors.Is(err, search.ErrCursor), errors.Is(err, search.ErrSlowFilter):
		return badRequest("%v", err)
	}
	return err
}

func badRequest(format string, args ...any) error {
	return api.Errorf(http.StatusBadRequest, format, args...)
}
