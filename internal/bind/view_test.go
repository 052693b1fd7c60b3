package bind

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/typepb"

	"github.com/millrace/millrace/operators/columnar"
)

// viewed returns a state's row as text.
func viewed[T any](t *testing.T, state T) string {
	view := ViewOf(reflect.TypeFor[T]())
	var buffers []*columnar.Buffer
	for _, c := range view.Columns {
		buffers = append(buffers, columnar.NewBuffer(c.Type, 1))
	}
	if err := view.Append(buffers, &state); err != nil {
		t.Fatal(err)
	}
	var cells []string
	for i, c := range view.Columns {
		cells = append(cells, fmt.Sprintf("%s %s=%s", c.Type.Values(), c.Name, buffers[i].Array().ValueStr(0)))
	}
	return strings.Join(cells, "; ")
}

func TestView(t *testing.T) {
	type Secrets struct{ Password string }
	type login struct {
		Secrets `json:"-"`
		UserID  uint64
		At      *time.Time
		From    map[netip.Addr][]*timestamppb.Timestamp
		tries   int
	}
	from := map[netip.Addr][]*timestamppb.Timestamp{netip.MustParseAddr("192.0.2.1"): {{Seconds: 1}, nil}}
	for _, c := range [][2]string{
		{viewed(t, 7), "int64 value=7"},
		{viewed(t, []string{"a"}), `json value=["a"]`},
		{viewed(t, netip.MustParseAddr("192.0.2.1")), `json value="192.0.2.1"`},
		{viewed(t, &timestamppb.Timestamp{}), `json value="1970-01-01T00:00:00Z"`},
		{viewed(t, struct{ F *typepb.Option }{&typepb.Option{Name: "a"}}), `json f={"name":"a"}`},
		{
			viewed(t, &login{Secrets{"hidden"}, 1 << 63, nil, from, 3}),
			`json user_id=9223372036854775808; timestamp at=(null); json from={"192.0.2.1":["1970-01-01T00:00:01Z",null]}`,
		},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}
