package rowbuffer

import "slices"

// SortedList is a list that is sorted when it is read. Inserting each element in its place would
// move the later ones every time; here they move once for all elements added since the last read,
// and not at all if those arrive in order. The zero value is empty.
type SortedList[T any] struct {
	items  []T
	sorted int // number of leading items that are in order
}

// Len returns the number of elements.
func (l *SortedList[T]) Len() int { return len(l.items) }

// Add inserts an element.
func (l *SortedList[T]) Add(item T) { l.items = append(l.items, item) }

// Items returns the elements in ascending order. compare must be the same in every call. The
// slice is valid until the list changes.
func (l *SortedList[T]) Items(compare func(a, b T) int) []T {
	if l.sorted < len(l.items) {
		l.merge(compare)
	}
	return l.items
}

// DropFirst removes the least element.
func (l *SortedList[T]) DropFirst(compare func(a, b T) int) {
	if items := l.Items(compare); len(items) == 1 {
		l.items = items[:0] // keeps the memory
	} else {
		l.items = items[1:]
	}
	l.sorted--
}

// merge sorts the new elements and merges them into the others, from the back.
func (l *SortedList[T]) merge(compare func(a, b T) int) {
	end, n := l.sorted, len(l.items)
	l.sorted = n
	slices.SortFunc(l.items[end:], compare)
	if end == 0 || compare(l.items[end-1], l.items[end]) <= 0 {
		return
	}
	all := append(l.items, l.items[end:]...)
	for i, item := range slices.Backward(all[n:]) {
		at, _ := slices.BinarySearchFunc(all[:end], item, compare)
		copy(all[at+i+1:], all[at:end])
		all[at+i], end = item, at
	}
	l.items = all[:n]
}
