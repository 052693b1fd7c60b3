package apitest_test

import (
	"context"
	"log/slog"
	"math/big"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestATeamsTypesAreRowsAndKeys(t *testing.T) {
	t.Parallel()
	type row struct {
		ID   uuid.UUID
		From netip.Addr
		Sum  *big.Int
		At   *timestamppb.Timestamp
		N    *wrapperspb.Int64Value
	}
	p := open(t, `
pipeline: types
sources: {in: {app: {}, schema: {id: string, from: string, sum: string, at: timestamp, n: int64}}}
operators: {latest: {from: in, table: {key: [id, from, sum, at, n]}}}
sinks: {out: {from: latest, app: {}}}
`)
	rows := listen[*row](t, p, "out")
	start(t, p)
	sent := &row{uuid.Max, netip.MustParseAddr("192.0.2.1"), big.NewInt(-7), timestamppb.New(time.Unix(9, 0)), wrapperspb.Int64(3)}
	succeeds(t, millrace.Send(t.Context(), p, "in", sent))
	same(t, testwait.Receive(t, "a row", rows).Row.From, sent.From)
	got, err := millrace.Get[row](t.Context(), p, "out", sent.ID, sent.From, sent.Sum, sent.At, sent.N)
	succeeds(t, err)
	same(t, len(got), 1)
}

type taggedUser struct {
	UserID   string `json:"userId"`
	Password string `json:"-"`
}

func init() {
	type id struct {
		UserID string `json:"userId"`
	}
	type age struct{ age int }
	type named struct {
		id
		Password string
		years    age
	}
	type count struct {
		Visits int `json:"n"`
	}
	millrace.Source("tagged_source", func(_ context.Context, _ struct{}, _ int, emit func(int, ...taggedUser) error) error {
		return emit(1, taggedUser{"u1", "example"})
	})
	millrace.Func("tagged_func", func(s string) taggedUser { return taggedUser{UserID: s} })
	millrace.Lookup("tagged_lookup", func(_ context.Context, in id) (count, error) { return count{len(in.UserID)}, nil })
	millrace.Keyed("tagged_keyed", func(struct{}) millrace.Process[named, int, count] {
		return millrace.Process[named, int, count]{Row: func(k *millrace.Key[int, count], in named) error {
			k.Emit(count{len(in.UserID) + in.years.age})
			return nil
		}}
	})
	millrace.Sink("tagged_sink", func(struct{}) (millrace.Writer[count], error) {
		return millrace.Writer[count]{Write: func(context.Context, []millrace.Change[count]) error { return nil }}, nil
	})
}

// A field tagged json:"-" was published without a word.
func TestRunWarnsOfFields(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	p, err := millrace.Open(`
pipeline: tags
on_error: fail
sources: {in: {tagged_source: {}}}
operators:
  renamed: {from: in, map: {userId: user_id, password: password, years: tagged_func(user_id)}}
  looked: {from: renamed, tagged_lookup: {}}
  counted: {from: looked, tagged_keyed: {}}
sinks: {out: {from: counted, tagged_sink: {}}, seen: {from: counted, app: {}}}
`, millrace.Logger(slog.New(slog.NewTextHandler(&log, nil))))
	succeeds(t, err)
	rows := listen[struct{ Visits int }](t, p, "seen")
	start(t, p)
	same(t, testwait.Receive(t, "a row", rows).Row.Visits, len("u1"))
	succeeds(t, p.Close())
	for _, want := range []string{"tagged_source: taggedUser.UserID", "tagged_func: taggedUser.UserID", "taggedUser.Password has",
		"tagged_lookup: count.Visits", "tagged_keyed: named.years is unexported", "tagged_sink: count.Visits"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	}
}
