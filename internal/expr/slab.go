package expr

// maxSlabChunk bounds what a slab keeps between rows.
const maxSlabChunk = 4096

// slab hands out slices that live for one row, so that the row interpreter does not allocate each
// list and object. Like pool, it has no methods.
type slab[T any] struct{ chunk []T }

// fromSlab returns n elements with undefined contents.
func fromSlab[T any](s *slab[T], n int) []T {
	if len(s.chunk)+n > cap(s.chunk) {
		if n > maxSlabChunk/4 {
			return make([]T, n)
		}
		s.chunk = make([]T, 0, min(2*(cap(s.chunk)+n), maxSlabChunk))
	}
	from := len(s.chunk)
	s.chunk = s.chunk[:from+n]
	return s.chunk[from : from+n : from+n]
}

func cloneInSlab[T any](s *slab[T], from []T) []T { return append(fromSlab(s, len(from))[:0], from...) }

// resetSlab ends the life of all slices.
func resetSlab[T any](s *slab[T]) { s.chunk = s.chunk[:0] }

// rowMemory holds the lists and objects of the current row.
type rowMemory struct {
	values     slab[value]
	names      slab[string]
	composites slab[composite]

	// The row's latest document, since an expression often mentions one several times.
	decodedText string
	decoded     value

	// Scratch.
	order      []int          // of objectValue and uniq
	buckets    map[bucket]int // of uniq: 1 + the first element in each
	flat       []value        // of leaves and jsonElements
	openValues []value        // the parts so far of the arrays and objects that decodeJSON is in
	openNames  []string
	json       []byte // of toJSON
}

// beginRow resets the limits and the memory of a row.
func (e *Eval) beginRow() {
	e.closures = 0
	e.steps = 0
	e.built = 0
	e.worked = 0
	e.decodedText = ""
	resetSlab(&e.values)
	resetSlab(&e.names)
	resetSlab(&e.composites)
	if cap(e.flat)+cap(e.openValues) > maxSlabChunk {
		e.flat = nil
		e.openValues = nil
		e.openNames = nil
	}
}
