//go:build unix && !purego

package jsonscan

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// guarded returns memory between two pages that cannot be read.
func guarded(t testing.TB) []byte {
	if !vectorized {
		t.Skip("the processor has no AVX2")
	}
	page := os.Getpagesize()
	all, err := unix.Mmap(-1, 0, 4*page, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(all) })
	if err := unix.Mprotect(all[page:3*page], unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	return all[page : 3*page]
}

// scanned is what the scanners find at an index.
type scanned struct {
	plainEnd, skipString, plainString, skipValue, skipPlain, validEnd int
	plain                                                             bool
	err                                                               error
}

func scan(v []byte, p int, vector bool) (s scanned) {
	defer func(was bool) { vectorized = was }(vectorized)
	vectorized = vector
	s.plainEnd, s.validEnd = PlainEnd(v, p), ValidEnd(v, p)
	if p > 0 { // after the opening quote
		s.skipString = SkipString(v, p)
	}
	if p < len(v) {
		s.skipPlain = SkipPlain(v, p)
	}
	s.plainString, s.plain = PlainString(v, p)
	s.skipValue, s.err = SkipValue(v, p)
	return s
}

// checkVector compares vector and portable code on text at both ends of the memory. A read outside
// the text ends the test with a fault.
func checkVector(t *testing.T, memory, text []byte, p int) {
	for _, v := range [][]byte{memory[:len(text)], memory[len(memory)-len(text):]} {
		copy(v, text)
		if got, want := scan(v, p, true), scan(v, p, false); got != want {
			t.Fatalf("%q at %d:\nvector   %+v\nportable %+v", v, p, got, want)
		}
	}
}

func TestVectorAgainstPortable(t *testing.T) {
	memory, rng := guarded(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(3000, 200_000) {
		before, value := rng.IntN(70), randomText(rng)
		text := fmt.Appendf(nil, "%*s%s%*s", before, "", value, rng.IntN(2)*rng.IntN(70), "")
		if len(text) > len(memory) {
			continue
		}
		for _, p := range []int{before, rng.IntN(len(text) + 1), len(text)} {
			checkVector(t, memory, text, p)
		}
		if len(text) >= blockBytes && json.Valid(value) && value[0]|0x20 == '{' && vectorNestedEnd(text, before) != before+len(value) {
			t.Fatalf("%q is left to the portable code", text)
		}
	}
}

func TestVectorDepth(t *testing.T) {
	memory := guarded(t)
	for depth := vectorDepth - 2; depth < vectorDepth+3; depth++ {
		text := []byte("{" + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}")
		checkVector(t, memory, text, 0)
		if _, err := SkipDeepValue(text, 0, depth-1); err != errDepth {
			t.Errorf("%d levels with a limit of one less: %v", depth, err)
		}
		text[len(text)-1] = ']'
		checkVector(t, memory, text, 0)
	}
}

func FuzzVector(f *testing.F) {
	memory, rng := guarded(f), rand.New(rand.NewPCG(1, 2))
	for range 20 {
		f.Add(append(randomText(rng), make([]byte, blockBytes)...), uint(0))
	}
	f.Fuzz(func(t *testing.T, text []byte, p uint) {
		text = text[:min(len(text), len(memory))]
		checkVector(t, memory, text, int(p%uint(len(text)+1)))
	})
}
