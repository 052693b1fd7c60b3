package lake

import (
	"context"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
)

// findingReader is the reader of a stream, whose marks lead from the offset of a row back to its object.
type findingReader struct {
	*background
	memory *memory
}

// NewFinder implements connector.FindingReader.
func (r findingReader) NewFinder() connector.Finder {
	return &finder{source: r.source, memory: r.memory}
}

// finder reads single rows of containers.
type finder struct {
	source *source
	memory *memory

	at      passage // of the last row
	content Content // of that passage; nil if it is not open
	raws    *rawRows
}

// Find implements connector.Finder.
func (f *finder) Find(ctx context.Context, offset int64, _ bool) (_, value []byte, ok bool) {
	if !f.at.holds(offset) {
		p, ok := f.passageAt(offset)
		if !ok {
			return nil, nil, false
		}
		if p.Object != f.at.Object {
			_ = f.Close() // it was only read
		}
		f.at = p
	}
	if f.content == nil {
		content, err := f.source.store.Open(ctx, f.at.Object)
		if err != nil {
			return nil, nil, false
		}
		f.content, f.raws = content, newRawRows(f.source.format, codec.File{ReaderAt: content, Size: f.at.Size})
	}
	value = f.raws.get(offset - f.at.first)
	return nil, value, value != nil
}

func (f *finder) passageAt(offset int64) (p passage, ok bool) {
	s, m := f.source, f.memory
	if !s.format.Reads(codec.Container) {
		return p, false
	}
	search := func(name string, id identity) bool {
		key, inStore := strings.CutPrefix(name, s.store.Name(""))
		for _, p = range m.passagesOf(name, Object{Key: key, Size: id.size, Version: id.version}) {
			if p.holds(offset) {
				return inStore && id.size > 0
			}
		}
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if search(m.at.name, m.at.identity) {
		return p, true
	}
	for name, mark := range m.marks {
		if offset <= mark.first+mark.rows && !isAbsent(name) && search(name, mark.identity) {
			return p, true
		}
	}
	return p, false
}

// Close implements connector.Finder.
func (f *finder) Close() error {
	content := f.content
	f.content = nil
	if content == nil {
		return nil
	}
	return content.Close()
}
