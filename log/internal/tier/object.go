package tier

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/log/internal/meta"
)

// Object is what a listing shows of an object: the fields of its name, and its size.
type Object struct {
	// From and To bound its offsets. The first batch may begin below From, and offsets may be missing.
	From, To int64
	// MaxMs is the highest timestamp, or 0. NewestMs is that capped at the time of the last append.
	MaxMs, NewestMs int64
	// ID is random and not 0. Previous is the ID of the object that it continues, or 0.
	ID, Previous uint64
	Size         int64
}

// name returns the last part of the object's key. Names sort like offsets.
func (o Object) name() string {
	return fmt.Sprintf("%020d-%020d-%d-%d-%016x-%016x", o.From, o.To, o.MaxMs, o.NewestMs, o.ID, o.Previous)
}

func parseObject(name string, size int64) (o Object, ok bool) {
	o.Size = size
	_, err := fmt.Sscanf(name, "%d-%d-%d-%d-%x-%x", &o.From, &o.To, &o.MaxMs, &o.NewestMs, &o.ID, &o.Previous)
	return o, err == nil && o.name() == name && 0 <= o.From && o.From < o.To && o.ID != 0
}

// topicPrefix writes IDs in hexadecimal, since a shared directory may ignore case.
func topicPrefix(cluster, topic meta.ID, generation int32) string {
	return fmt.Sprintf("%x/%x-%d/", cluster[:], topic[:], generation)
}

// folder holds the objects of one partition.
type folder struct {
	store  *meteredStore
	prefix string
}

func newFolder(store *meteredStore, cluster meta.ID, s *meta.TierState) folder {
	return folder{store, fmt.Sprintf("%s%d/", topicPrefix(cluster, s.Topic, s.Generation), s.Index)}
}

func (f folder) key(o Object) string { return f.prefix + o.name() }

// list returns all objects. It leaves out those with other names, which are therefore never deleted.
func (f folder) list(ctx context.Context) (objects []Object, err error) {
	err = f.store.list(ctx, f.prefix, f.collect(&objects))
	return objects, err
}

// listFrom is list for the objects that begin at or above an offset.
func (f folder) listFrom(ctx context.Context, store tailLister, offset int64) (objects []Object, err error) {
	err = f.store.do(ctx, 0, nil, func(ctx context.Context) error {
		return store.ListAfter(ctx, f.prefix, fmt.Sprintf("%s%020d", f.prefix, offset), f.collect(&objects))
	})
	return objects, err
}

func (f folder) collect(objects *[]Object) func(key string, size int64) {
	seen := map[Object]bool{}
	return func(key string, size int64) {
		if o, ok := parseObject(strings.TrimPrefix(key, f.prefix), size); ok && !seen[o] {
			seen[o] = true
			*objects = append(*objects, o)
		}
	}
}
