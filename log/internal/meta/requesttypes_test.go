package meta

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/quota"
)

// An unregistered request would work on one node and panic in a cluster.
func TestEveryRequestIsRegistered(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	decide, found := regexp.MustCompile(`(?m)^func \((?:\w+ )?(\w+)\) decide\((?:\w+ )?\*Controller\)`), 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range decide.FindAllSubmatch(source, -1) {
			found++
			if _, ok := requestTypes[string(match[1])]; !ok {
				t.Errorf("%s: %s needs a call of registerRequest", file, match[1])
			}
		}
	}
	if found != len(requestTypes) {
		t.Errorf("found %d requests, %d are registered", found, len(requestTypes))
	}
}

// CheckProtocol is TestProtocolGolden for the requests and some other messages.
func CheckProtocol(t *testing.T, others ...any) {
	var b strings.Builder
	for _, v := range append(others, forwarded{}, forwardedAnswer{}, wireError{}, wireTopic{}, wireName{}) {
		fmt.Fprintf(&b, "%s %s\n", reflect.TypeOf(v).Name(), wireShape(reflect.TypeOf(v)))
	}
	for _, name := range slices.Sorted(maps.Keys(requestTypes)) {
		fmt.Fprintf(&b, "%s %s\n  -> %s\n", name, wireShape(requestTypes[name].request), wireShape(requestTypes[name].response))
	}
	sample := Reassign{Moves: []Move{{PartitionRef{testID(1), 2}, []int32{3, -1}}}, KeepFactor: true}
	fmt.Fprintf(&b, "sample %x\n", wireCodec.Encode(forwarded{"Reassign", wireCodec.Encode(sample)}))
	golden(t, "testdata/protocol.golden", b.String())
}

// wireShape describes what package plain sends of a type. It only names those with a custom encoding.
func wireShape(t reflect.Type) string {
	switch kind := t.Kind(); {
	case kind == reflect.Interface, t == reflect.TypeFor[*Topic](), t == reflect.TypeFor[quota.Name](), t == reflect.TypeFor[time.Time]():
		return t.String()
	case kind == reflect.Pointer:
		return "*" + wireShape(t.Elem())
	case kind == reflect.Slice:
		return "[]" + wireShape(t.Elem())
	case kind == reflect.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), wireShape(t.Elem()))
	case kind == reflect.Map:
		return fmt.Sprintf("map[%s]%s", wireShape(t.Key()), wireShape(t.Elem()))
	case kind == reflect.Struct:
		var fields []string
		for f := range t.Fields() {
			fields = append(fields, f.Name+" "+wireShape(f.Type))
		}
		return "{" + strings.Join(fields, ", ") + "}"
	}
	return t.Kind().String()
}

// CheckTrips is TestEveryRequestSurvivesTheTrip for the requests and some other messages.
func CheckTrips(t *testing.T, others ...any) {
	im := crowdedScenario(t, 2).image
	f := filler{rand.New(rand.NewPCG(testseed.Get(t), 0)), map[reflect.Type][]any{
		reflect.TypeFor[error]():      {Errorf(kerr.InvalidConfig, "bad \xff")},
		reflect.TypeFor[*Topic]():     {im.TopicByName("__consumer_offsets"), im.TopicByName("a")},
		reflect.TypeFor[Record]():     {examples()[2], examples()[5]},
		reflect.TypeFor[quota.Name](): {quota.Default, quota.Named(""), quota.Named("ada")},
		reflect.TypeFor[time.Time]():  {time.Unix(7, 1)},
	}}
	types := []reflect.Type{reflect.TypeFor[forwardedAnswer]()}
	for _, v := range others {
		types = append(types, reflect.TypeOf(v))
	}
	for _, name := range slices.Sorted(maps.Keys(requestTypes)) {
		types = append(types, requestTypes[name].request, requestTypes[name].response)
	}
	for _, typ := range types {
		if typ == reflect.TypeFor[any]() {
			continue
		}
		if err := wireCodec.Check(typ); err != nil {
			t.Fatal(err)
		}
		for range 50 {
			v := reflect.New(typ).Elem()
			f.fill(v)
			if got, err := decodeAs(typ, wireCodec.Encode(v.Interface())); err != nil || !reflect.DeepEqual(got, v.Interface()) {
				t.Fatalf("%#v\nbecame %#v, %v", v, got, err)
			}
		}
	}
}

// filler makes random values, among them nil and empty ones and invalid UTF-8.
type filler struct {
	*rand.Rand
	samples map[reflect.Type][]any
}

func (f filler) fill(v reflect.Value) {
	switch samples, kind := f.samples[v.Type()], v.Kind(); {
	case f.IntN(5) == 0:
	case samples != nil:
		v.Set(reflect.ValueOf(samples[f.IntN(len(samples))]))
	case v.CanInt():
		v.SetInt(int64(f.Uint64()))
	case v.CanUint():
		v.SetUint(f.Uint64())
	case v.CanFloat():
		v.SetFloat(f.NormFloat64())
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(fmt.Sprint("\xff\x00", f.Int()))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			f.fill(field)
		}
	case kind == reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	default:
		if kind == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), f.IntN(3), 3))
		}
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	}
}
