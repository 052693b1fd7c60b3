package memory

// With cgo, Pebble takes its blocks and memtables from malloc. glibc gives each thread an arena, whose free
// memory no other thread can use, and goroutines wander between threads: the block cache then takes twice its size.
// The setting must precede the Go runtime's threads, so it is made in C.

/*
#include <malloc.h>
#include <stdlib.h>

__attribute__((constructor)) static void share_one_arena(void) {
#ifdef __GLIBC__
	if (!getenv("MALLOC_ARENA_MAX")) {
		mallopt(M_ARENA_MAX, 1);
		mallopt(M_MMAP_THRESHOLD, 128 << 10); // the default, which would rise until memtables leave gaps in the arena
	}
#endif
}
*/
import "C"
