package plain

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"testing"
)

type message struct {
	N     int16
	Name  *string
	Lists [][]byte
	Rates map[string]float64
	ID    [2]uint8
	On    bool
}

var sample = message{N: -2, Name: new(""), Lists: [][]byte{nil, {}, {7}}, Rates: map[string]float64{"\xff": math.Inf(1)}, ID: [2]uint8{0, 9}, On: true}

// Nodes of different releases exchange these bytes.
func TestLayout(t *testing.T) {
	const want = "\x01N\x01\x03" + "\x04Name\x02\x01\x00" + "\x05Lists\x05\x04\x00\x01\x02\x07" +
		"\x05Rates\x0c\x02\x01\xff\x80\x80\x80\x80\x80\x80\x80\xf8\x7f" + "\x02ID\x02\x00\x09" + "\x02On\x01\x01" + "\x00"
	var c Codec
	if got := c.Encode(sample); string(got) != want {
		t.Errorf("got %q", got)
	}
	var got message
	if err := c.Decode([]byte(want), &got); err != nil || !reflect.DeepEqual(got, sample) {
		t.Errorf("%#v, %v", got, err)
	}
	for cut := range len(want) {
		if err := c.Decode([]byte(want[:cut]), new(message)); !errors.Is(err, ErrMalformed) {
			t.Errorf("cut at %d: %v", cut, err)
		}
	}
}

func TestFieldsCanBeAddedAndDropped(t *testing.T) {
	type other struct {
		On    bool
		Added string
		N     int16
	}
	var c Codec
	var got other
	if err := c.Decode(c.Encode(sample), &got); err != nil || got != (other{On: true, N: -2}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestSmallInputCannotClaimMuchMemory(t *testing.T) {
	input := append(binary.AppendUvarint(nil, 1001), make([]byte, 1000)...)
	if err := new(Codec).Decode(input, new([]struct{ Large [1 << 20]byte })); !errors.Is(err, ErrMalformed) {
		t.Error(err)
	}
}

func TestCheckRejectsWhatIsNotPlain(t *testing.T) {
	type list struct{ Next *list }
	for _, v := range []any{list{}, []error{}, bytes.Buffer{}, map[int]func(){}} {
		if new(Codec).Check(reflect.TypeOf(v)) == nil {
			t.Errorf("%T passes", v)
		}
	}
}

func FuzzDecode(f *testing.F) {
	var c Codec
	f.Add(c.Encode(sample))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m message
		if c.Decode(b, &m) == nil {
			if err := c.Decode(c.Encode(m), new(message)); err != nil {
				t.Fatal(err)
			}
		}
	})
}
