package bind

import (
	"bytes"
	"math/big"
	"reflect"
	"testing"
	"time"
)

type visit struct {
	pages int
	Last  time.Time
}

type everything struct {
	small   int8
	large   uint64
	ok      bool
	f       float32
	wait    time.Duration
	name    string
	raw     []byte
	ring    [2]int16
	current *visit
	none    *visit
	past    []visit
	empty   []string
	byPage  map[string]visit
	seen    map[int]struct{}
	big     big.Int
}

func sample() everything {
	v := visit{3, time.Unix(-5, 7).UTC()}
	return everything{-128, 1<<64 - 1, true, -0.5, time.Hour, "é", []byte{0}, [2]int16{-1, 1}, &v, nil, []visit{v, {}}, []string{},
		map[string]visit{"a": v, "b": {}, "c": {}, "": v}, map[int]struct{}{1: {}, -1: {}}, *big.NewInt(-1 << 40)}
}

func TestStateComesBackEqual(t *testing.T) {
	s := must(StateOf[everything]())
	for _, want := range []everything{sample(), {}} {
		got, stored := sample(), s.Append(nil, &want)
		if err := s.Decode(stored, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v", got, err)
		}
		if !bytes.Equal(s.Append(nil, &got), stored) {
			t.Error("equal values have different bytes")
		}
	}
}

// State outlives the program that wrote it.
func TestStateFormatIsFixed(t *testing.T) {
	s := must(StateOf[[]visit]())
	got := string(s.Append(nil, &[]visit{{3, time.Unix(1, 2)}}))
	if want := "\x04\x04u\xe5t \x06\xa0\xa9\xdbJ\x02\x04"; got != want || s.Layout() != "[].last time; [].pages int" {
		t.Errorf("got %+q for %s", got, s.Layout())
	}
}

func TestDamagedStateIsAnError(t *testing.T) {
	s, v := must(StateOf[everything]()), sample()
	stored := s.Append(nil, &v)
	for i := range stored {
		if s.Decode(stored[:i], &v) == nil {
			t.Errorf("the first %d bytes decode", i)
		}
		for bit := range 8 {
			changed := bytes.Clone(stored)
			changed[i] ^= 1 << bit
			_ = s.Decode(changed, &v) // must not panic
		}
	}
}

func TestStateSurvivesAddedFields(t *testing.T) {
	type before struct {
		N      int
		Visits []visit
	}
	type after struct {
		Added  string
		Visits []struct {
			Last        time.Time
			Pages, More int
		}
		Count int `millrace:"n"`
	}
	old, now := must(StateOf[before]()), must(StateOf[after]())
	var got after
	err := now.Decode(old.Append(nil, &before{7, []visit{{pages: 2}}}), &got)
	if err != nil || now.Reads(old.Layout()) != nil || got.Count != 7 || got.Visits[0].Pages != 2 {
		t.Errorf("got %+v, %v", got, err)
	}
	wantError(t, old.Reads(now.Layout()), "the field added (string) is gone")
	wantError(t, must(StateOf[struct{ N float64 }]()).Reads(old.Layout()), "the field n was int and is now float64")
	wantError(t, must(StateOf[string]()).Reads(must(StateOf[int]()).Layout()), "the value was int and is now string")
	if err := now.Reads(must(StateOf[struct{}]()).Layout()); err != nil {
		t.Errorf("from no fields: %v", err)
	}
}

func TestWhatStateCannotHold(t *testing.T) {
	type list struct{ Next *list }
	wantError(t, second(StateOf[struct{ v any }]()), "field v: the type interface {}")
	wantError(t, second(StateOf[list]()), "contains itself")
	if !must(StateOf[struct{ a [2]float64 }]()).Flat() || must(StateOf[visit]()).Flat() {
		t.Error("Flat is wrong")
	}
}
