package lake

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
)

// tableReader reads all objects as one table. Its position has their fingerprint in place of an object's version.
type tableReader struct {
	objectReader
	scans   Rescanner
	atEnd   bool     // as last reported
	objects []Object // of the last List
	queue   []Object // still to be read
}

func newTableReader(s *source, split connectors.Split, pos []byte, endless bool) *tableReader {
	r := &tableReader{objectReader: newObjectReader(s, split, position{})}
	r.scans = Rescanner{Files: r, Every: s.Every, Endless: endless, Logger: s.logger, Position: slices.Clone(pos)}
	return r
}

// fingerprintOf is stored, so it does not depend on the order of reading.
func fingerprintOf(objects []Object) string {
	h := xxh3.New()
	for _, o := range slices.SortedFunc(slices.Values(objects), func(a, b Object) int { return strings.Compare(a.Key, b.Key) }) {
		_, _ = h.WriteString(o.Key + "\x00" + o.Version + "\x00")
	}
	return string(binary.BigEndian.AppendUint64(nil, h.Sum64()))
}

func (r *tableReader) step(ctx context.Context) (*connectors.Read, error) {
	got, err := r.scans.Next(ctx)
	switch {
	case err != nil:
		return nil, err
	case got != nil:
	case r.atEnd || r.scans.Position == nil:
		return nil, pause(ctx)
	default:
		got = &connectors.Read{Next: r.scans.Position, AtEnd: true}
	}
	r.atEnd = got.AtEnd
	return got, nil
}

// List implements TableFiles.
func (r *tableReader) List(ctx context.Context) (pos []byte, settled bool, err error) {
	r.objects, err = r.list(ctx, time.Now())
	if err != nil || len(r.objects) == 0 {
		return nil, false, cmp.Or(err, noMatch(r.name()))
	}
	at := position{readers: 1, identity: identity{version: fingerprintOf(r.objects)}}
	return at.append(nil), !slices.ContainsFunc(r.objects, r.unsettled), nil
}

// Begin implements TableFiles.
func (r *tableReader) Begin() bool {
	r.queue, r.at = r.objects, position{}
	return true
}

// Next implements TableFiles.
func (r *tableReader) Next(ctx context.Context) (*connectors.Read, error) {
	for ; len(r.queue) > 0; r.queue = r.queue[1:] {
		if got, err := r.read(ctx, r.queue[0], toTheEnd); err != io.EOF {
			return got, err
		}
		r.leave()
	}
	return nil, io.EOF
}
