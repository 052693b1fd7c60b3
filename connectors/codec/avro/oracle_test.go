package avro

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/spec"
)

// generator makes random schemas, each with a maker of its values for the library.
type generator struct {
	*rand.Rand
	names int
}

func (g *generator) name() string {
	g.names++
	return fmt.Sprint("N", g.names)
}

func (g *generator) integer(bits int) int64 { return int64(g.Uint64()) >> (64 - 1 - g.IntN(bits)) }

func (g *generator) text() string {
	return strings.Repeat([]string{"a", "ä", `"`, "\n"}[g.IntN(4)], g.IntN(70))
}

func (g *generator) scalar() (string, func() any) {
	all := []struct {
		schema string
		value  func() any
	}{
		{"'boolean'", func() any { return g.IntN(2) == 0 }},
		{"'int'", func() any { return int32(g.integer(32)) }},
		{"'long'", func() any { return g.integer(64) }},
		{"'float'", func() any { return float32(g.integer(20)) / 8 }},
		{"'double'", func() any { return g.NormFloat64() }},
		{"'string'", func() any { return g.text() }},
		{"'bytes'", func() any { return []byte(g.text()) }},
		{strings.Replace(colour, "'E'", "'"+g.name()+"'", 1), func() any { return []string{"RED", "GREEN"}[g.IntN(2)] }},
		{"{'type':'fixed','name':'" + g.name() + "','size':2}", func() any { return []byte{byte(g.Uint32()), 0} }},
		{"{'type':'bytes','logicalType':'decimal','precision':18,'scale':2}", func() any { return big.NewRat(g.integer(59), 100) }},
		{logical("long", "timestamp-millis"), func() any { return time.UnixMilli(g.integer(44)) }},
		{logical("long", "timestamp-micros"), func() any { return time.UnixMicro(g.integer(54)) }},
	}
	c := all[g.IntN(len(all))]
	return c.schema, c.value
}

func (g *generator) anything(depth int) (string, func() any) {
	schema, value := g.scalar()
	switch kind := g.IntN(6); {
	case depth == 0 || kind > 2:
	case kind == 0:
		schema, value = g.record(depth - 1)
	default:
		schema, value = g.collection(depth-1, kind == 1)
	}
	if g.IntN(3) > 0 {
		return schema, value
	}
	return fmt.Sprintf([]string{"['null',%s]", "[%s,'null']"}[g.IntN(2)], schema), func() any {
		if g.IntN(3) == 0 {
			return nil
		}
		return value()
	}
}

func (g *generator) collection(depth int, isMap bool) (string, func() any) {
	schema, value := g.anything(depth)
	if isMap {
		return "{'type':'map','values':" + schema + "}", func() any { return map[string]any{g.text(): value()} }
	}
	return "{'type':'array','items':" + schema + "}", func() any {
		items := make([]any, g.IntN(4))
		for i := range items {
			items[i] = value()
		}
		return items
	}
}

// record begins with a field that is never null, so that a record differs from a null in columns too.
func (g *generator) record(depth int) (string, func() any) {
	fields, values := []string{"{'name':'f0','type':'int'}"}, []func() any{func() any { return int32(g.integer(32)) }}
	for i := range g.IntN(5) {
		schema, value := g.anything(depth)
		fields, values = append(fields, fmt.Sprintf("{'name':'f%d','type':%s}", i+1, schema)), append(values, value)
	}
	return "{'type':'record','name':'" + g.name() + "','fields':[" + strings.Join(fields, ",") + "]}", func() any {
		members := map[string]any{}
		for i, value := range values {
			members[fmt.Sprint("f", i)] = value()
		}
		return members
	}
}

// oracle compares our reading and writing of one schema with the library's.
type oracle struct {
	schema  *codec.Schema
	library *avro.Schema
	value   func() any
}

func newOracle(seed uint64) (*oracle, *rand.Rand) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	text, value := g.record(3)
	return &oracle{schema: &codec.Schema{ID: 1, Text: quotes(text)}, library: must(avro.Parse(quotes(text))), value: value}, g.Rand
}

// check reads a payload into columns and as JSON. What we accept, the library must read as the same
// values, and also what we write for them. A valid payload must be accepted.
func (o *oracle) check(t *testing.T, payload []byte, valid bool) {
	tr := must(newTranslator(o.schema))
	declared := must(tr.Columns(nil))
	d, none := newDecoder(declared, nil, spec.Config{}), newDecoder(declared, []string{}, spec.Config{})
	err := must(d.Plan(o.schema, nil))(nil, payload)
	skipErr := must(none.Plan(o.schema, nil))(nil, payload)
	text, printErr := tr.AppendJSON(nil, payload)
	if valid && (err != nil || printErr != nil) || err == nil && skipErr != nil || printErr == nil && !json.Valid(text) {
		t.Fatalf("%s\n%x: %v; skipping: %v; as %s: %v", o.schema.Text, payload, err, skipErr, text, printErr)
	}
	var want any
	if _, libraryErr := o.library.Decode(payload, &want); err != nil || libraryErr != nil && !valid {
		return // the library also limits an int to 32 bits, and checks the sizes of blocks
	}
	written, err := must(must(newWriter(declared, spec.Config{})).Plan(o.schema))(nil, d.Flush(), 0)
	fromText, textErr := tr.AppendPayload(nil, text)
	for how, again := range map[string][]byte{"columns": written, "JSON": fromText} {
		var got any
		if err != nil || textErr != nil {
			if valid {
				t.Fatalf("%s\n%s: %v, %v", o.schema.Text, text, err, textErr)
			}
		} else if _, err := o.library.Decode(again, &got); err != nil || !reflect.DeepEqual(canonical(got), canonical(want)) {
			t.Fatalf("%s\n%x became %x through %s: %v\n got %v\nwant %v", o.schema.Text, payload, again, how, err, got, want)
		}
	}
}

// canonical replaces the library's values that reflect.DeepEqual cannot compare.
func canonical(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for k := range v {
			v[k] = canonical(v[k])
		}
	case []any:
		for i := range v {
			v[i] = canonical(v[i])
		}
	case *big.Rat:
		return v.String()
	case float32:
		return canonical(float64(v))
	case float64:
		if math.IsNaN(v) {
			return "NaN"
		}
	}
	return v
}

func TestAgainstLibrary(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(50, 1000)) {
		o, rng := newOracle(seed)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			for range 3 {
				payload := must(o.library.Encode(o.value()))
				o.check(t, payload, true)
				o.check(t, payload[:rng.IntN(len(payload))], false)
				for range 3 {
					payload[rng.IntN(len(payload))] = []byte{0, 1, 2, 0x80, 0xff, byte(rng.Uint32())}[rng.IntN(6)]
					o.check(t, payload, false)
				}
			}
		})
	}
}

func FuzzDecode(f *testing.F) {
	for seed := range uint64(20) {
		o, _ := newOracle(seed)
		f.Add(seed, must(o.library.Encode(o.value())))
	}
	f.Fuzz(func(t *testing.T, seed uint64, payload []byte) {
		o, _ := newOracle(seed)
		o.check(t, payload, false)
	})
}
