//go:build !purego

package record

// prefetch asks the processor to load the n bytes that lie some records beyond p, which need not exist.
//
// A batch is larger than the processor's own caches, and each record begins where the last one ends. Without
// this, reader and builder would wait for memory at nearly every record.
//
//go:noescape
func prefetch(p *byte, n int)
