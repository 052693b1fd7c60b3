package typed

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unique"
	"unsafe"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
)

// sampleType is a type with a source of values, and with the equality that the manual promises for it.
type sampleType struct {
	typ   reflect.Type
	value func(*rand.Rand) reflect.Value
	equal func(a, b reflect.Value) bool

	rows, state bool // whether they must accept it
}

func leaf[T any](value func(*rand.Rand) T, equal func(a, b T) bool) sampleType {
	return sampleType{
		typ: reflect.TypeFor[T](), rows: true, state: true,
		value: func(r *rand.Rand) reflect.Value { return reflect.ValueOf(new(value(r))).Elem() },
		equal: func(a, b reflect.Value) bool { return equal(a.Interface().(T), b.Interface().(T)) },
	}
}

func oneOf[T any](values ...T) func(*rand.Rand) T {
	return func(r *rand.Rand) T { return values[r.IntN(len(values))] }
}

func identical[T comparable](values ...T) sampleType {
	return leaf(oneOf(values...), func(a, b T) bool { return a == b })
}

func messages[T proto.Message](values ...T) sampleType {
	return leaf(oneOf(values...), func(a, b T) bool { return proto.Equal(a, b) })
}

func (s sampleType) notInRows() sampleType {
	s.rows = false
	return s
}

func (s sampleType) refused() sampleType {
	s.rows, s.state = false, false
	return s
}

// label can only be stored by its methods.
type label struct{ handle unique.Handle[string] }

func (l label) MarshalBinary() ([]byte, error) { return []byte(l.handle.Value()), nil }

func (l *label) UnmarshalBinary(b []byte) error {
	l.handle = unique.Make(string(b))
	return nil
}

// labelled has the methods of its label, which would lose N.
type labelled struct {
	label
	N chan int
}

var (
	zoned     = netip.MustParseAddr("fe80::1%eth0")
	addresses = identical(netip.Addr{}, netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("::ffff:192.0.2.1"), zoned)
	keyTypes  = []sampleType{identical("", "a", "é"), addresses, identical(uuid.Nil, uuid.Max), identical[int8](-128, 0, 127)}
	leafTypes = append([]sampleType{
		identical(false, true), identical[int64](math.MinInt64, 0, 1), identical[uint16](0, 65535), identical(0, -1.5, math.Inf(1)),
		identical(bind.Date(-1), 20000), identical(bind.Decimal{Units: -1230, Scale: 2}), identical(time.Hour, 0).notInRows(),
		identical(netip.Prefix{}, netip.MustParsePrefix("10.0.0.0/8")), identical(netip.AddrPort{}, netip.AddrPortFrom(zoned, 80)),
		identical(label{unique.Make("")}, label{unique.Make("a")}),
		identical(unique.Make("a")).refused(), identical(labelled{}).refused(), identical(complex(1, 2)).refused(),
		leaf(oneOf[*sync.Map](nil), nil).refused(),
		leaf(oneOf([]byte{}, []byte{0, 255}), slices.Equal), leaf(oneOf(json.RawMessage(`{"a":1}`)), slices.Equal),
		leaf(oneOf(time.Time{}, time.UnixMicro(-1).In(time.FixedZone("", 3600))), time.Time.Equal),
		leaf(oneOf(new(big.Int), new(big.Int).Lsh(big.NewInt(-3), 100)), func(a, b *big.Int) bool { return a.Cmp(b) == 0 }),
		leaf(oneOf(url.URL{}, url.URL{Scheme: "https", User: url.User("u"), Host: "example.com", Path: "/a b"}), func(a, b url.URL) bool { return a.String() == b.String() }),
		messages(nil, &timestamppb.Timestamp{}, &timestamppb.Timestamp{Seconds: -1, Nanos: 5000}),
		messages(nil, &durationpb.Duration{}, durationpb.New(-time.Hour)),
		messages(nil, wrapperspb.Int32(0), wrapperspb.Int32(-1)), messages(nil, wrapperspb.String(""), wrapperspb.String("a")),
		messages(nil, &structpb.Struct{}, &structpb.Struct{Fields: map[string]*structpb.Value{"a": structpb.NewNumberValue(1), "b": structpb.NewNullValue()}}),
		messages(nil, &apipb.Api{}, &apipb.Api{Name: "a", Methods: []*apipb.Method{{Syntax: 1}, {}}, SourceContext: &sourcecontextpb.SourceContext{}}),
	}, keyTypes...)
)

// randomType nests leaves in pointers, slices, maps and structs. Its values are nil only where rows keep that, unless withNil is set.
func randomType(r *rand.Rand, depth int, withNil bool) sampleType {
	if depth == 0 {
		return leafTypes[r.IntN(len(leafTypes))]
	}
	elem := randomType(r, r.IntN(depth), withNil)
	switch r.IntN(4) {
	case 0:
		return pointerTo(elem)
	case 1:
		return sliceOf(elem, withNil)
	case 2:
		return mapOf(keyTypes[r.IntN(len(keyTypes))], elem, withNil)
	}
	return structOf(identical(0, 1), elem, randomType(r, depth-1, withNil)) // the first field tells it from nil
}

func pointerTo(elem sampleType) sampleType {
	s := sampleType{typ: reflect.PointerTo(elem.typ), rows: elem.rows && elem.typ.Kind() != reflect.Pointer, state: elem.state}
	s.value = func(r *rand.Rand) reflect.Value {
		if r.IntN(3) == 0 {
			return reflect.Zero(s.typ)
		}
		v := reflect.New(elem.typ)
		v.Elem().Set(elem.value(r))
		return v
	}
	s.equal = func(a, b reflect.Value) bool {
		return a.IsNil() == b.IsNil() && (a.IsNil() || elem.equal(a.Elem(), b.Elem()))
	}
	return s
}

func sliceOf(elem sampleType, withNil bool) sampleType {
	s := sampleType{typ: reflect.SliceOf(elem.typ), rows: elem.rows, state: elem.state}
	s.value = func(r *rand.Rand) reflect.Value {
		if withNil && r.IntN(4) == 0 {
			return reflect.Zero(s.typ)
		}
		v := reflect.MakeSlice(s.typ, 0, 0)
		for range r.IntN(4) {
			v = reflect.Append(v, elem.value(r))
		}
		return v
	}
	s.equal = func(a, b reflect.Value) bool {
		same := a.IsNil() == b.IsNil() && a.Len() == b.Len()
		for i := 0; same && i < a.Len(); i++ {
			same = elem.equal(a.Index(i), b.Index(i))
		}
		return same
	}
	return s
}

func mapOf(key, elem sampleType, withNil bool) sampleType {
	s := sampleType{typ: reflect.MapOf(key.typ, elem.typ), rows: key.typ.Kind() != reflect.Int8 && elem.rows, state: elem.state}
	s.value = func(r *rand.Rand) reflect.Value {
		if withNil && r.IntN(4) == 0 {
			return reflect.Zero(s.typ)
		}
		v := reflect.MakeMap(s.typ)
		for range r.IntN(4) {
			v.SetMapIndex(key.value(r), elem.value(r))
		}
		return v
	}
	s.equal = func(a, b reflect.Value) bool {
		same := a.IsNil() == b.IsNil() && a.Len() == b.Len()
		for k, v := range a.Seq2() {
			same = same && b.MapIndex(k).IsValid() && elem.equal(v, b.MapIndex(k))
		}
		return same
	}
	return s
}

func structOf(members ...sampleType) sampleType {
	s := sampleType{rows: true, state: true}
	var fields []reflect.StructField
	for i, m := range members {
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: m.typ})
		s.rows, s.state = s.rows && m.rows, s.state && m.state
	}
	s.typ = reflect.StructOf(fields)
	s.value = func(r *rand.Rand) reflect.Value {
		v := reflect.New(s.typ).Elem()
		for i, m := range members {
			v.Field(i).Set(m.value(r))
		}
		return v
	}
	s.equal = func(a, b reflect.Value) bool {
		for i, m := range members {
			if !m.equal(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	}
	return s
}

func TestTypesComeBackEqualOrAreRefused(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(200, 3000) {
		checkRows(t, r, structOf(randomType(r, r.IntN(5), false)))
		padding := identical("", strings.Repeat("x", 300)) // only a large state is cached
		state := pointerTo(structOf(padding, randomType(r, r.IntN(5), true)))
		checkState(t, r, state, false)
		checkState(t, r, state, true)
	}
}

func checkRows(t *testing.T, r *rand.Rand, s sampleType) {
	layout, err := bind.OfType(s.typ)
	if err != nil {
		if s.rows {
			t.Fatalf("rows refuse %s: %v", s.typ, err)
		}
		return
	}
	match, err := layout.Match(layout.Schema())
	if err != nil {
		t.Fatalf("%s does not match its own columns: %v", s.typ, err)
	}
	if !s.rows {
		t.Fatalf("rows accept %s", s.typ)
	}
	var rows []reflect.Value
	writer, reader := layout.Writer(), match.Reader()
	for range 8 {
		rows = append(rows, s.value(r))
		if err := writer.Append(rows[len(rows)-1].Addr().UnsafePointer()); err != nil {
			t.Fatalf("%s: %v", s.typ, err)
		}
	}
	reader.Reset(writer.Arrays())
	got := reflect.New(s.typ)
	for i, want := range rows {
		if err := reader.Read(i, got.UnsafePointer()); err != nil || !s.equal(want, got.Elem()) {
			t.Fatalf("the row %+v of %s comes back as %+v, %v", want, s.typ, got.Elem(), err)
		}
	}
}

// checkState runs an operator whose calls each store a value of a pointer type, and expect that of their key's last call.
func checkState(t *testing.T, r *rand.Rand, s sampleType, cache bool) {
	codec, err := bind.StateAs[unsafe.Pointer](s.typ)
	if (err == nil) != s.state {
		t.Fatalf("a state of %s: %v", s.typ, err)
	}
	if err != nil {
		return
	}
	seed := r.Uint64()
	valueAt := func(n int64) reflect.Value {
		if n < 0 {
			return reflect.Zero(s.typ)
		}
		return s.value(rand.New(rand.NewPCG(seed, uint64(n))))
	}
	row := func(k *Key[unsafe.Pointer, int64], _ struct{}) error {
		n := k.Time().UnixMicro()
		got, want := reflect.NewAt(s.typ.Elem(), k.State), valueAt(n-1)
		if !s.equal(want, got) {
			return fmt.Errorf("with the cache %t, the state %+v of %s comes back as %+v", cache, want, s.typ, got)
		}
		k.State = valueAt(n).UnsafePointer()
		k.Emit(1)
		return nil
	}
	type process = Process2[struct{}, struct{}, unsafe.Pointer, int64]
	v := &keyedVerb[struct{}, struct{}, struct{}, unsafe.Pointer, int64]{name: "keep", state: codec}
	v.build = func(struct{}) process { return process{Left: row, CacheState: cache} }
	v.config, _ = bind.ConfigOf[struct{}]()
	v.left, _ = bind.Of[struct{}]()
	v.out, _ = bind.Of[int64]()
	t.Run("", func(t *testing.T) {
		const keys, calls = 2, 8
		rig := newKeyedRig(t, 256<<20)
		for first := int64(0); first < 2*calls; first += calls {
			rig.must(rig.start(&operators.Spec{Name: v.name, Fields: keyedFields, Plan: v.plan}, "never"))
			for n := range int64(calls) {
				rig.send(keys, first+n)
			}
			rig.advance(first + calls)
			rig.expect(keys*calls, 1)
		}
	})
}
