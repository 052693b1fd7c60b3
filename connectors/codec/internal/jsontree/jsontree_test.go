package jsontree

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func decodeWithLibrary(text []byte) (v any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, ErrTrailing
	}
	return v, nil
}

func compareWithLibrary(t *testing.T, text []byte) {
	t.Helper()
	want, wantErr := decodeWithLibrary(text)
	doc, err := Parse(text)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("%.200q: %v, want %v", text, err, wantErr)
	}
	if err != nil {
		return
	}
	defer doc.Release()
	if got := doc.Root.Any(); !reflect.DeepEqual(got, want) {
		t.Fatalf("%.200q: %#v, want %#v", text, got, want)
	}
	members, isObject := want.(map[string]any)
	for name, v := range members {
		if m := doc.Root.Member(name); m == nil || !reflect.DeepEqual(m.Any(), v) {
			t.Fatalf("%.200q: the member %q is %v, want %v", text, name, m, v)
		}
	}
	if isObject && len(doc.Root.Items) != len(members) {
		t.Fatalf("%.200q: %d members, want %d", text, len(doc.Root.Items), len(members))
	}
}

var (
	texts = []string{`""`, `"a"`, `"\u0061"`, `"b"`, `"é"`, `"\n\"\\\/"`, `"\ud83d\ude00"`, `"\ud83d"`, `"\ude00\ud83d\u0041"`,
		"\"\xff\xe2\x82\"", `"a text that is longer than the scanner's vector"`}
	scalars = append([]string{"null", "true", "false", "0", "-0.10", "1E+400", "123456789012345678901234567890"}, texts...)
)

func randomDocument(r *rand.Rand, depth int) string {
	space := []string{"", "", " ", "\r\n\t"}[r.IntN(4)]
	if depth == 0 || r.IntN(3) == 0 {
		return space + scalars[r.IntN(len(scalars))] + space
	}
	brackets, items := []string{"[]", "{}"}[r.IntN(2)], make([]string, r.IntN(6))
	for i := range items {
		items[i] = randomDocument(r, depth-1)
		if brackets == "{}" {
			items[i] = space + texts[r.IntN(len(texts))] + space + ":" + items[i]
		}
	}
	return space + brackets[:1] + strings.Join(items, ",") + space + brackets[1:] + space
}

func TestAgreesWithTheLibrary(t *testing.T) {
	const noise = `{}[]",:\ 0e.-x` + "\x00\xff"
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(3000, 50000) {
		text := []byte(randomDocument(r, 3))
		compareWithLibrary(t, text)
		at := r.IntN(len(text) + 1)
		compareWithLibrary(t, text[:at])
		compareWithLibrary(t, slices.Insert(text, at, noise[r.IntN(len(noise))]))
	}
	for _, depth := range []int{2000, 10001} {
		compareWithLibrary(t, []byte(strings.Repeat("[", depth)+strings.Repeat("]", depth)))
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"b": [1.0, null, "\u00e9"], "a": {}, "b": true}`))
	f.Fuzz(compareWithLibrary)
}
