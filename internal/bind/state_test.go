package bind

import (
	"bytes"
	"math/big"
	"net/netip"
	"reflect"
	"testing"
	"time"
	"unique"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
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
		got, stored := sample(), must(s.Append(nil, &want))
		if err := s.Decode(stored, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v", got, err)
		}
		if !bytes.Equal(must(s.Append(nil, &got)), stored) {
			t.Error("equal values have different bytes")
		}
	}
}

// State outlives the program that wrote it.
func TestStateFormatIsFixed(t *testing.T) {
	s := must(StateOf[[]visit]())
	got := string(must(s.Append(nil, &[]visit{{3, time.Unix(1, 2)}})))
	if want := "\x04\x04u\xe5t \x06\xa0\xa9\xdbJ\x02\x04"; got != want || s.Layout() != "[].last time; [].pages int" {
		t.Errorf("got %+q for %s", got, s.Layout())
	}
}

func TestDamagedStateIsAnError(t *testing.T) {
	s, v := must(StateOf[everything]()), sample()
	stored := must(s.Append(nil, &v))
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
	err := now.Decode(must(old.Append(nil, &before{7, []visit{{pages: 2}}})), &got)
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
	wantError(t, second(StateOf[struct{ h unique.Handle[string] }]()), "field h: the type unique.Handle[string]")
	wantError(t, second(StateOf[list]()), "contains itself")
	if len(must(StateOf[map[struct{ p *int }]bool]()).Warnings()) != 1 || must(StateOf[map[netip.Prefix]*int]()).Warnings() != nil {
		t.Error("Warnings is wrong")
	}
	if !must(StateOf[struct{ a [2]float64 }]()).Flat() || must(StateOf[visit]()).Flat() {
		t.Error("Flat is wrong")
	}
}

// A stored address equalled no other, and printed as ::ffff:10.0.0.1%.
func TestStateOfAnAddressKeepsItsLayout(t *testing.T) {
	s := must(StateOf[netip.Addr]())
	if want := "addr.hi uint64; addr.lo uint64; z.value*.is_v6 bool; z.value*.zone_v6 string"; s.Layout() != want {
		t.Errorf("the layout is %s", s.Layout())
	}
	for _, want := range []netip.Addr{{}, netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("::ffff:10.0.0.1"), netip.MustParseAddr("fe80::1%eth0")} {
		var got netip.Addr
		if err := s.Decode(must(s.Append(nil, &want)), &got); err != nil || got != want {
			t.Errorf("%v comes back as %v, %v", want, got, err)
		}
	}
}

func TestStateHoldsMessages(t *testing.T) {
	type state struct {
		wrapperspb.StringValue // lends its methods, which know nothing of the other fields
		Value                  *structpb.Value
	}
	s := must(StateOf[state]())
	if want := "string_value protobuf:google.protobuf.StringValue; value* protobuf:google.protobuf.Value"; s.Layout() != want {
		t.Errorf("the layout is %s", s.Layout())
	}
	var got state
	want := &state{wrapperspb.StringValue{Value: "a"}, must(structpb.NewValue(map[string]any{"a": []any{1, nil}, "b": true}))}
	err := s.Decode(must(s.Append(nil, want)), &got)
	if err != nil || got.GetValue() != "a" || !proto.Equal(got.Value, want.Value) {
		t.Errorf("got %v and %v, %v", got.GetValue(), got.Value, err)
	}
	got.Reset()
	got.Value = nil
	if !bytes.Equal(must(s.Append(nil, &got)), must(s.Append(nil, new(state)))) {
		t.Error("an empty message is not stored as the zero value")
	}
	got.Value = structpb.NewStringValue("\xff")
	wantError(t, second(s.Append(nil, &got)), "field state.Value: cannot store the structpb.Value")
}
