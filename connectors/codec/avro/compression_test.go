package avro

import "testing"

// zeros is a block without an end. It notes the largest buffer that it is read into.
type zeros struct{ read, capacity int }

func (z *zeros) Read(p []byte) (int, error) {
	z.capacity = max(z.capacity, z.read+cap(p))
	z.read += len(p)
	return len(p), nil
}

// A file of 133 kB took over a gigabyte before its block was refused.
func TestAnOversizedBlockTakesNoMoreThanTheLimit(t *testing.T) {
	var z zeros
	if kept, err := readBlock(nil, &z); err != errBlockSize || kept != nil || z.capacity > maxBlock+1 {
		t.Errorf("got %v, with a buffer of %d bytes, of which %d stay", err, z.capacity, cap(kept))
	}
}
