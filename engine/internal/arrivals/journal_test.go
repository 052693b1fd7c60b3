package arrivals

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// partition is a split that commits to a journal, and a model of the time that each offset last got.
type partition struct {
	t                   *testing.T
	journal             Journal
	stamper             *Stamper
	committed, position int64
	watermark, now      int64
	times               map[int64]int64
}

func (p *partition) read(rng *rand.Rand) {
	var offsets []int64
	for range rng.IntN(5) {
		offsets = append(offsets, slices.Repeat([]int64{p.position}, rng.IntN(3))...) // a record can have no row, or several
		p.position++
	}
	p.now += rng.Int64N(3)
	for i, t := range p.stamper.Stamp(nil, offsets, p.watermark, p.now) {
		if was, had := p.times[offsets[i]]; had && t != was || t < p.watermark {
			p.t.Fatalf("offset %d gets the time %d; it had %d, and the watermark is %d", offsets[i], t, was, p.watermark)
		}
		p.times[offsets[i]], p.watermark = t, t
	}
	p.watermark = max(p.watermark, p.stamper.Reach(p.position))
}

func (p *partition) commit() {
	for part := range p.stamper.Take().Between(p.committed, p.position, p.watermark).Encode() {
		if err := p.journal.Apply(part); err != nil {
			p.t.Fatal(err)
		}
	}
	p.committed = p.position
	if !p.journal.Covers(0, p.position) {
		p.t.Fatalf("the journal has %d to %d, but the position is %d", p.journal.from, p.journal.last.End, p.position)
	}
}

// restart continues from the last commit, with a copy of the journal if that goes further.
func (p *partition) restart() {
	p.stamper = NewStamper(nil)
	if p.position < p.journal.Last().End {
		p.stamper = NewStamper(&Journal{p.journal.from, p.journal.last, slices.Clone(p.journal.reads)})
	}
}

// Whatever the batches, rewinds and restarts, an offset keeps its time, and no row is late.
func TestOffsetsKeepTheirTimes(t *testing.T) {
	for seed := range testseed.Explore(200) {
		t.Logf("seed %d", seed)
		rng := rand.New(rand.NewPCG(seed, 0))
		p := &partition{t: t, stamper: NewStamper(nil), times: map[int64]int64{}}
		for range 100 {
			for range rng.IntN(4) {
				p.read(rng)
			}
			p.commit()
			switch event := rng.IntN(8); {
			case event == 0 && p.position > 0:
				p.position = rng.Int64N(p.position)
				p.committed, p.watermark = p.position, p.journal.TimeOf(p.position)
				p.restart()
			case event == 1:
				p.restart()
			}
		}
	}
}

func journalOf(t *testing.T, spans ...Span) *Journal {
	j := new(Journal)
	for _, s := range spans {
		for part := range s.Encode() {
			if err := j.Apply(part); err != nil {
				t.Fatal(err)
			}
		}
	}
	return j
}

func TestApply(t *testing.T) {
	first := Span{2, []Read{{4, 10}, {6, 20}}}
	for name, test := range map[string]struct {
		second Span
		from   int64
		times  []int64
	}{
		"the next offsets":      {Span{6, []Read{{7, 30}}}, 2, []int64{10, 10, 20, 20, 30}},
		"a seek back":           {Span{3, []Read{{5, 30}}}, 2, []int64{10, 30, 30}},
		"a seek to the start":   {Span{0, []Read{{1, 30}}}, 0, []int64{30}},
		"a seek forward":        {Span{7, []Read{{8, 30}}}, 7, []int64{30}},
		"a time that fell back": {Span{6, []Read{{7, 15}}}, 6, []int64{15}},
	} {
		j, end := journalOf(t, first, test.second), test.from+int64(len(test.times))
		var got []int64
		for offset := test.from; offset < end; offset++ {
			got = append(got, j.TimeOf(offset))
		}
		if !slices.Equal(got, test.times) || !j.Covers(test.from, end) || j.Covers(test.from-1, end) || j.Covers(test.from, end+1) {
			t.Errorf("after %s the journal has %d to %d, with the times %v", name, j.from, j.last.End, got)
		}
	}
}

func TestLongSpansAreDivided(t *testing.T) {
	var s Span
	for i := range int64(2*maxReads + 1) {
		s.Reads = append(s.Reads, Read{i + 1, 7 * i})
	}
	j := journalOf(t, s)
	if parts := len(slices.Collect(s.Encode())); parts != 3 || !j.Covers(0, 2*maxReads+1) || j.TimeOf(maxReads) != 7*maxReads {
		t.Errorf("%d parts give the offsets %d to %d", parts, j.from, j.last.End)
	}
}

// After a seek the watermark stays, so the recorded times would make the rows late.
func TestStamperDropsAJournalBehindTheWatermark(t *testing.T) {
	s := NewStamper(journalOf(t, Span{0, []Read{{5, 10}}}))
	times := s.Stamp(nil, []int64{1, 2}, 40, 50)
	if span := s.Take(); !slices.Equal(times, []int64{50, 50}) || s.Repeats() || span.From != 1 || !slices.Equal(span.Reads, []Read{{3, 50}}) {
		t.Errorf("the times are %v, and the span is %v", times, span)
	}
}

func TestEncoding(t *testing.T) {
	got := slices.Collect(Span{3, []Read{{5, 100}, {6, 101}}}.Encode())
	if want := []byte{1, 6, 4, 200, 1, 2, 2}; len(got) != 1 || !slices.Equal(got[0], want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, bad := range [][]byte{nil, {2, 0}, {1}, {1, 1}, {1, 0, 0, 0}, {1, 0, 2}} {
		if err := new(Journal).Apply(bad); !errors.Is(err, ErrFormat) {
			t.Errorf("%v gives %v", bad, err)
		}
	}
}

func FuzzApply(f *testing.F) {
	f.Add([]byte{1, 6, 4, 200, 1, 2, 2}, []byte{1, 8, 4, 200, 2})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var j Journal
		if j.Apply(first) != nil || j.Apply(second) != nil {
			return
		}
		previous := int64(math.MinInt64)
		for c := j.cursor(); c.next(); previous = c.Time {
			if c.Time < previous {
				t.Fatalf("the time falls from %d to %d", previous, c.Time)
			}
		}
	})
}
