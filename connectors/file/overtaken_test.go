package file

import "testing"

func (r *runs) wantOvertaken(name string, want bool) {
	r.t.Helper()
	r.run()
	for id, pos := range r.committed {
		if (id == name || id == r.file(name)) && wasOvertaken(pos) == want {
			return
		}
	}
	r.t.Fatalf("%s is overtaken: %t, want %t", name, !want, want)
}

func TestAFileIsOvertakenIfItGrowsAfterALaterOne(t *testing.T) {
	r := newRuns(t, "*.log")
	r.writeAt(1, "a.log", "a")
	r.wantOvertaken("a.log", false)
	r.writeAt(2, "a.log", "the last row of its day")
	r.writeAt(3, "b.log", "b")
	r.wantOvertaken("a.log", false)
	r.writeAt(4, "a.log", "late")
	r.writeAt(5, "b.log", "c")
	r.wantOvertaken("a.log", true)
	r.wantOvertaken("a.log", true)
	r.wantOvertaken("b.log", false)
	r.acceptGap = true
	r.wantOvertaken("a.log", false)
	r.acceptGap = false
	r.wantOvertaken("a.log", false)
}

func TestAcceptingAGapCoversNoLaterChange(t *testing.T) {
	r := newRuns(t, "*.log")
	r.writeAt(1, "a.log", "a")
	r.writeAt(2, "b.log", "b")
	r.run()
	r.writeAt(3, "a.log", "accepted")
	r.acceptGap = true
	s := r.source(true)
	defer s.Close()
	splits, err := s.Splits(t.Context())
	r.must(err)
	in, err := s.Open(t.Context(), splits[0], r.committed[splits[0].ID])
	r.must(err)
	defer in.Close()
	for i, want := range []bool{false, true} {
		got, err := in.Read(t.Context())
		r.must(err)
		if got.Batch.Rows != 1 || got.Batch.Pos.Overtaken != want {
			t.Fatalf("read %d has %d rows, and overtaken is %t", i, got.Batch.Rows, got.Batch.Pos.Overtaken)
		}
		r.writeAt(4+i, "a.log", "later")
	}
}

func TestFilesThatAreFoundTogetherAreNotOvertaken(t *testing.T) {
	r := newRuns(t, "*.log")
	r.writeAt(2, "a.log", "a")
	r.writeAt(1, "b.log", "b")
	r.wantOvertaken("a.log", false)
	r.wantOvertaken("a.log", false)
}
