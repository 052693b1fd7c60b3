package broker

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// A member that subscribed to 4057 topics had its connection closed at every full
// heartbeat: its answer was expected to take more memory than there is. Ten thousand topics
// or partitions are to work in every request that names such.
func TestTenThousandTopicsInEveryRequest(t *testing.T) {
	b, _ := testBroker(t, server.Limits{})
	l := b.opts.Limits
	for _, h := range handlers() {
		req := kmsg.RequestForKey(h.key)
		req.SetVersion(maxVersion(meta.LatestLevel(), h.key))
		if !lengthen(reflect.ValueOf(req).Elem(), 10_000) || h.key == wire.KeyProduce {
			continue
		}
		body := wiretest.Frame(req, 1)[12:] // after the prefix
		w, err := wire.Prefix{Key: h.key, Version: req.GetVersion()}.Walk(body)
		if err != nil {
			t.Fatalf("%s: %v", kmsg.NameForKey(h.key), err)
		}
		api, _ := b.API(h.key)
		if price := api.Cost(w.Weight); len(body) > l.FrameBytes || price > l.DecodeBytes {
			t.Errorf("%s: %d KiB, answering it takes %d MiB", kmsg.NameForKey(h.key), len(body)>>10, price>>20)
		}
	}
}

// lengthen gives all arrays of a request n elements, those inside of them one, and texts a
// common length. It reports whether there is any.
func lengthen(v reflect.Value, n int) (any bool) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("a.topic.of-some-team")
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String {
			v.Set(reflect.New(v.Type().Elem()))
			lengthen(v.Elem(), 1)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() && v.Type().Field(i).Name != "UnknownTags" {
				any = lengthen(v.Field(i), n) || any
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return false
		}
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		lengthen(v.Index(0), 1)
		for i := range n {
			v.Index(i).Set(v.Index(0))
		}
		return true
	}
	return any
}
