package protobuf

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

var samples = []string{"proto3", "proto2", "editions", "flat"}

func sample(name string) string { return string(must(os.ReadFile("testdata/" + name + ".proto"))) }

// stricter matches the errors for what the library accepts by skipping, cutting or not looking at a value.
var stricter = regexp.MustCompile(`has wire type|out of range for|not UTF-8|a Timestamp|a Decimal`)

// oracle compares this package with dynamicpb on one message, whose fields are columns unless they are named unread.
type oracle struct {
	schema     *codec.Schema
	desc       protoreflect.MessageDescriptor
	decoder    codec.Decoder
	encoder    codec.Encoder
	translator codec.Translator
}

func newOracle(t testing.TB, name string) *oracle {
	tp := newTopic(t)
	o := &oracle{schema: tp.add(sample(name))}
	o.desc, o.translator = newMessage(o.schema, "").Descriptor(), must(newTranslator(o.schema))
	declare := strings.NewReplacer("u64: int64", "u64: string", "unread: string, ", "", "unread_too: [int64], ", "")
	columns := must(columnar.ParseSchema(declare.Replace(must(o.translator.Columns(nil)).String())))
	o.decoder, o.encoder = tp.decoder(columns.String(), nil), must(tp.openEncoder(columns, map[string]any{"version": 1}))
	return o
}

func (o *oracle) unmarshal(payload []byte) (m *dynamicpb.Message, err error) {
	defer func() {
		if p := recover(); p != nil { // on a map's key that is repeated with another wire type
			err = fmt.Errorf("%v", p)
		}
	}()
	m = dynamicpb.NewMessage(o.desc)
	return m, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(payload, m)
}

// compare reports whether both sides accepted the payload.
func (o *oracle) compare(t *testing.T, payload []byte) bool {
	want, refusal := o.unmarshal(payload)
	err := o.decoder.Decode(framed(o.schema, payload))
	b := o.decoder.Flush()
	switch {
	case err != nil && refusal == nil && !stricter.MatchString(err.Error()):
		t.Fatalf("%q: only we refuse it: %v", payload, err)
	case err == nil && !wellFormed(payload):
		t.Fatalf("%q: only we accept it", payload)
	case err != nil || refusal != nil: // the library also checks the values that later ones replace
		return false
	}
	o.checkRow(t, payload, b, want)

	// JSON is lossless, and depends only on the message.
	text, err := o.translator.AppendJSON(nil, append([]byte{0}, payload...))
	if err != nil && strings.Contains(err.Error(), "unread") {
		return false
	}
	if canonical := must(o.translator.AppendJSON(nil, must(proto.MarshalOptions{}.MarshalAppend([]byte{0}, want)))); string(canonical) != string(text) {
		t.Fatalf("%q is\n%s\nand after the library has rewritten it\n%s", payload, text, canonical)
	}
	if again, err := o.translator.AppendPayload(nil, text); err == nil {
		o.checkRow(t, again, b, must(o.unmarshal(again[1:])))
	} else if !strings.Contains(err.Error(), "Level has no value") {
		t.Fatalf("%s: %v", text, err)
	}

	if record, err := o.encoder.Encode(nil, b, 0); err == nil {
		o.checkRow(t, record, b, must(o.unmarshal(record[6:])))
	} else if !strings.Contains(err.Error(), "Level has no value") {
		t.Fatalf("%s: %v", text, err)
	}
	return true
}

func wellFormed(payload []byte) bool {
	for len(payload) > 0 {
		_, _, n := protowire.ConsumeField(payload)
		if n < 0 {
			return false
		}
		payload = payload[n:]
	}
	return true
}

func (o *oracle) checkRow(t *testing.T, payload []byte, b *columnar.Batch, m protoreflect.Message) {
	t.Helper()
	if err := o.sameObject(b.Schema, b.Schema.Entries(), b.Cols, 0, m); err != nil {
		t.Fatalf("%q: %v", payload, err)
	}
}

// sameObject compares columns with a message, which is invalid if it is not set.
func (o *oracle) sameObject(s *columnar.Schema, entries []columnar.Entry, cols []arrow.Array, row int, m protoreflect.Message) (err error) {
	for _, e := range entries {
		f := m.Descriptor().Fields().ByName(protoreflect.Name(e.Name))
		if e.Column < 0 {
			err = o.sameObject(s, e.Entries, cols, row, m.Get(f).Message())
		} else if null := !m.IsValid() || f.HasPresence() && !m.Has(f) && !f.HasDefault(); null != cols[e.Column].IsNull(row) {
			err = fmt.Errorf("null in the library: %v", null)
		} else if !null {
			err = o.sameValue(s.Columns[e.Column].Type, cols[e.Column], row, f, m.Get(f))
		}
		if err != nil {
			return within(e.Name, err)
		}
	}
	return nil
}

func (o *oracle) sameValue(t columnar.Type, col arrow.Array, row int, f protoreflect.FieldDescriptor, v protoreflect.Value) (err error) {
	if t.Kind == columnar.JSON {
		return nil // compare checks the text of the whole message
	}
	if t.Map != nil {
		return o.sameMap(t.Map, col.(*array.List), row, f, v.Map())
	}
	if lists, ok := col.(*array.List); ok {
		from, to := lists.ValueOffsets(row)
		if int(to-from) != v.List().Len() {
			return fmt.Errorf("%d elements, want %d", to-from, v.List().Len())
		}
		for i := 0; i < v.List().Len() && err == nil; i++ {
			if elems := columnar.Elements(lists); t.Elem.Plain() {
				err = o.sameValue(t.Elem.Columns[0].Type, elems[0], int(from)+i, f, v.List().Get(i))
			} else {
				err = o.sameObject(t.Elem, t.Elem.Entries(), elems, int(from)+i, v.List().Get(i).Message())
			}
		}
		return err
	}
	got := col.GetOneForMarshal(row)
	switch a := col.(type) {
	case *array.Timestamp:
		got = int64(a.Value(row))
	case *array.Float64:
		got = a.Value(row)
	case *array.String:
		if f.Message() != nil && f.Message().Name() == "Decimal" {
			got, _ = new(big.Rat).SetString(a.Value(row))
		}
	}
	if want := plain(f, v); fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func (o *oracle) sameMap(values *columnar.Schema, maps *array.List, row int, f protoreflect.FieldDescriptor, m protoreflect.Map) (err error) {
	want := map[string]protoreflect.Value{}
	m.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		want[k.String()] = v
		return true
	})
	from, to := maps.ValueOffsets(row)
	if int(to-from) != len(want) {
		return fmt.Errorf("%d entries, want %d", to-from, len(want))
	}
	entries := columnar.Elements(maps)
	for i := int(from); i < int(to) && err == nil; i++ {
		if v := want[entries[0].ValueStr(i)]; values.Plain() {
			err = o.sameValue(values.Columns[0].Type, entries[1], i, f.MapValue(), v)
		} else {
			err = o.sameObject(values, values.Entries(), entries[1:], i, v.Message())
		}
	}
	return err
}

// plain returns a value of the library as a column should hold it.
func plain(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch x := v.Interface().(type) {
	case float32:
		return float64(x)
	case protoreflect.EnumNumber:
		if e := f.Enum().Values().ByNumber(x); e != nil {
			return e.Name()
		}
	case protoreflect.Message:
		fields := x.Descriptor().Fields()
		switch first := x.Get(fields.Get(0)); x.Descriptor().Name() {
		case "Timestamp":
			return first.Int()*1e6 + x.Get(fields.Get(1)).Int()/1e3
		case "Decimal":
			n := new(big.Int).SetBytes(first.Bytes())
			if b := first.Bytes(); len(b) > 0 && b[0] >= 0x80 {
				n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
			}
			r, _ := new(big.Rat).SetString(fmt.Sprintf("%ve%d", n, -x.Get(fields.Get(2)).Int()))
			return r
		default:
			return first.Interface()
		}
	}
	return v.Interface()
}

// randomMessage writes fields in any order, some more than once, and lists in both forms.
func randomMessage(r *rand.Rand, m protoreflect.MessageDescriptor, depth int) (out []byte) {
	for range r.IntN(max(2+m.Fields().Len()/2-depth, 1)) {
		f := m.Fields().Get(r.IntN(m.Fields().Len()))
		switch wire := wireType(f.Kind()); {
		case f.Message() != nil && depth > 5:
		case wire == protowire.StartGroupType:
			out = append(protowire.AppendTag(out, f.Number(), wire), randomMessage(r, f.Message(), depth+1)...)
			out = protowire.AppendTag(out, f.Number(), protowire.EndGroupType)
		case f.Message() != nil:
			out = protowire.AppendBytes(protowire.AppendTag(out, f.Number(), wire), randomMessage(r, f.Message(), depth+1))
		case f.IsList() && wire != protowire.BytesType && r.IntN(2) == 0:
			out = protowire.AppendBytes(protowire.AppendTag(out, f.Number(), protowire.BytesType), append(randomScalar(r, f), randomScalar(r, f)...))
		default:
			out = append(protowire.AppendTag(out, f.Number(), wire), randomScalar(r, f)...)
		}
	}
	return out
}

func randomScalar(r *rand.Rand, f protoreflect.FieldDescriptor) []byte {
	v := r.Uint64() >> r.IntN(65)
	switch f.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.AppendString(nil, strings.Repeat([]string{"", "a", "ü\"\n", "b"}[r.IntN(4)], 1+r.IntN(2)*r.IntN(70)))
	case protoreflect.Int32Kind, protoreflect.EnumKind:
		v = uint64([]int64{0, 1, 2, 2, -1, math.MaxInt32}[r.IntN(6)])
	case protoreflect.Uint32Kind, protoreflect.Sint32Kind:
		v = uint64(uint32(v))
	}
	switch wireType(f.Kind()) {
	case protowire.Fixed32Type:
		return protowire.AppendFixed32(nil, uint32(v))
	case protowire.Fixed64Type:
		return protowire.AppendFixed64(nil, v)
	}
	return protowire.AppendVarint(nil, v)
}

func mutate(r *rand.Rand, b []byte) []byte {
	if b = slices.Clone(b); len(b) == 0 {
		return b
	}
	switch at := r.IntN(len(b)); r.IntN(4) {
	case 0:
		return b[:at]
	case 1:
		return slices.Insert(b, at, byte(r.Uint32()))
	case 2:
		return slices.Delete(b, at, at+1)
	default:
		b[at] ^= 1 << r.IntN(8)
		return b
	}
}

func TestAgreesWithTheLibrary(t *testing.T) {
	for _, name := range samples {
		o := newOracle(t, name)
		for seed := range testseed.Range(testseed.Size(2, 8)) {
			rounds := testseed.Size(60, 300)
			r, accepted := rand.New(rand.NewPCG(seed, 0)), 0
			for range rounds {
				payload := randomMessage(r, o.desc, 0)
				if !o.compare(t, payload) {
					continue
				}
				accepted++
				ordered := must(proto.MarshalOptions{Deterministic: true}.Marshal(must(o.unmarshal(payload))))
				if !o.compare(t, ordered) {
					t.Fatalf("%q is refused as the library writes it", payload)
				}
				for range 2 {
					o.compare(t, mutate(r, payload))
					o.compare(t, mutate(r, ordered))
				}
			}
			if accepted < rounds/2 {
				t.Errorf("%s: only %d of %d messages were compared", name, accepted, rounds)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	var oracles []*oracle
	r := rand.New(rand.NewPCG(1, 0))
	for i, name := range samples {
		oracles = append(oracles, newOracle(f, name))
		for range 10 {
			f.Add(uint8(i), randomMessage(r, oracles[i].desc, 0))
		}
	}
	f.Fuzz(func(t *testing.T, i uint8, payload []byte) { oracles[int(i)%len(oracles)].compare(t, payload) })
}
