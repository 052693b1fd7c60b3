package tier

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

const (
	// The period is the retention interval within these bounds. A listing must fit into two of them.
	minPeriod = 100 * time.Millisecond
	maxPeriod = time.Minute

	firstMarkerText = "Millrace recognizes its tier by the name of this object. Do not delete it.\n"
	maxMarkerBytes  = 4 << 10
	// markerNumberBits leaves room for claims above any marker.
	markerNumberBits = 62
)

// marker is a marker object in a listing: CLUSTER/marker/NUMBER-ID, or CLUSTER/marker/ID with number 0.
type marker struct {
	number int64
	id     meta.ID
	key    string
	size   int64
}

// markerText is the content of a numbered marker, for clusters whose metadata does not have it.
type markerText struct {
	PeriodMs int64     `json:"period_ms"`
	Time     time.Time `json:"time"`
	Host     string    `json:"host"`
}

func (x markerText) period() time.Duration {
	return time.Duration(min(x.PeriodMs, maxPeriod.Milliseconds())) * time.Millisecond
}

// String returns where and when the marker was written.
func (x markerText) String() string {
	if x.Time.IsZero() {
		return "on an unknown host"
	}
	return fmt.Sprintf("on host %q at %s UTC", x.Host, x.Time.UTC().Format(time.DateTime))
}

func markerDir(cluster meta.ID) string { return fmt.Sprintf("%x/marker/", cluster[:]) }

func markerKey(cluster meta.ID, number int64, id meta.ID) string {
	if number == 0 {
		return fmt.Sprintf("%s%x", markerDir(cluster), id[:])
	}
	return fmt.Sprintf("%s%020d-%x", markerDir(cluster), number, id[:])
}

func parseMarker(cluster meta.ID, key string, size int64) (m marker, ok bool) {
	m.key, m.size = key, size
	id := strings.TrimPrefix(key, markerDir(cluster))
	if digits, rest, numbered := strings.Cut(id, "-"); numbered {
		number, _ := strconv.ParseUint(digits, 10, markerNumberBits)
		m.number, id = int64(number), rest
	}
	decoded, _ := hex.DecodeString(id)
	copy(m.id[:], decoded)
	return m, key == markerKey(cluster, m.number, m.id)
}

func newMarker(number int64, period time.Duration) meta.Marker {
	m := meta.Marker{Number: number, TimeMs: time.Now().UnixMilli(), PeriodMs: period.Milliseconds()}
	rand.Read(m.ID[:])
	return m
}

// markers is a listing of a cluster's markers, the highest number first.
type markers []marker

// highest returns the zero marker if there is none.
func (all markers) highest() marker {
	if len(all) == 0 {
		return marker{}
	}
	return all[0]
}

// endWith reports whether m alone has the highest number.
func (all markers) endWith(m meta.Marker) bool {
	top := all.highest()
	return top.number == m.Number && top.id == m.ID && (len(all) < 2 || all[1].number < m.Number)
}

// identify reports whether the store is the tier r. Any numbered marker proves that, however old r is.
func (all markers) identify(r *meta.Tier) bool {
	return slices.ContainsFunc(all, func(m marker) bool { return m.number > 0 || m.id == r.ID })
}

// aheadOf reports whether another cluster has written a marker since r's.
func (all markers) aheadOf(r *meta.Tier) bool {
	return all.highest().number >= max(r.Seen.Number, 1) && !all.endWith(r.Seen) && !all.endWith(r.Chosen)
}

// behind reports whether the store lacks a marker that r has seen.
func (all markers) behind(r *meta.Tier) bool {
	return all.highest().number < r.Seen.Number || !all.identify(r)
}

// listMarkers repeats an empty listing, since one can miss both a marker and its replacement.
func (s *meteredStore) listMarkers(ctx context.Context, cluster meta.ID) (all markers, err error) {
	for try := 0; try < 2 && len(all) == 0 && err == nil; try++ {
		err = s.list(ctx, markerDir(cluster), func(key string, size int64) {
			if m, ok := parseMarker(cluster, key, size); ok {
				all = append(all, m)
			}
		})
	}
	slices.SortFunc(all, func(a, b marker) int { return cmp.Or(cmp.Compare(b.number, a.number), cmp.Compare(a.key, b.key)) })
	return slices.Compact(all), err
}

// findMarker fails unless the store is the tier that im has recorded, whoever owns it.
func (s *meteredStore) findMarker(ctx context.Context, im *meta.Image) error {
	if all, err := s.listMarkers(ctx, im.ClusterID()); err != nil || all.identify(im.Tier()) {
		return err
	}
	return s.wrongStore(im)
}

func (s *meteredStore) wrongStore(im *meta.Image) error {
	remedy := claimAdvice(im)
	if !numbersMarkers(im) {
		remedy = "create the empty object " + s.name(markerKey(im.ClusterID(), 0, im.Tier().ID))
	}
	return fmt.Errorf("%s is not this cluster's tier: give every node the same --tier as before, or, if this store replaces that one or its marker has expired, %s", s.store, remedy)
}

func numbersMarkers(im *meta.Image) bool {
	return im.Feature(meta.FeatureVersion) >= meta.RecoveryLevel
}

// readMarker returns the zero value if the object has another content. Its name counts all the same.
func (s *meteredStore) readMarker(ctx context.Context, m marker) (x markerText, err error) {
	if m.number == 0 || m.size <= 0 || m.size > maxMarkerBytes {
		return x, nil
	}
	text := make([]byte, m.size)
	if err = s.readAt(ctx, m.key, text, 0); err == nil {
		_ = json.Unmarshal(text, &x)
	}
	return x, err
}

func (s *meteredStore) putMarker(ctx context.Context, cluster meta.ID, m meta.Marker) error {
	host, _ := os.Hostname()
	text, _ := json.Marshal(markerText{m.PeriodMs, time.UnixMilli(m.TimeMs).UTC(), host})
	return s.putText(ctx, markerKey(cluster, m.Number, m.ID), string(text)+"\n")
}

func (s *meteredStore) deleteMarkers(ctx context.Context, all markers) error {
	for _, m := range all {
		if err := s.delete(ctx, m.key); err != nil {
			return err
		}
	}
	return nil
}

func (s *meteredStore) putText(ctx context.Context, key, text string) error {
	return s.put(ctx, key, int64(len(text)), crc32.Checksum([]byte(text), segment.Castagnoli), func() io.Reader { return strings.NewReader(text) })
}
