package broker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// TestErrorsAreLogged gets an error over a connection and reads the line.
func TestErrorsAreLogged(t *testing.T) {
	refuse := stub{wire.KeyProduce, func(context.Context, *call, kmsg.Request) (result, error) {
		resp := kmsg.NewPtrProduceResponse()
		p := kmsg.ProduceResponseTopicPartition{Partition: 3, ErrorCode: kerr.MessageTooLarge.Code, ErrorMessage: new("it has 9 bytes")}
		p.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{}
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "orders", Partitions: []kmsg.ProduceResponseTopicPartition{p}}}
		return result{now: resp}, nil
	}}
	expected := stub{wire.KeyFetch, func(context.Context, *call, kmsg.Request) (result, error) {
		resp := kmsg.NewPtrFetchResponse()
		resp.Topics = []kmsg.FetchResponseTopic{}
		resp.ErrorCode = kerr.FetchSessionIDNotFound.Code
		return result{now: resp}, nil
	}}
	var log wiretest.Log
	b, addr := testBrokerLogging(t, log.Logger(slog.LevelInfo), server.Limits{}, refuse, expected)
	w := wiretest.Dial(t, addr)
	for range 3 {
		req := kmsg.NewPtrProduceRequest()
		req.Version, req.Acks = 9, 1
		wiretest.Ask[*kmsg.ProduceResponse](w, req)
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Version = 11
		wiretest.Ask[*kmsg.FetchResponse](w, fetch)
	}
	// The line is written after the answer has left: the next answer is behind it.
	wiretest.Ask[*kmsg.ApiVersionsResponse](w, kmsg.NewPtrApiVersionsRequest())
	got := log.With("request refused")
	if len(got) != 1 {
		t.Fatalf("%d lines: %q", len(got), got)
	}
	for _, part := range []string{"level=WARN", "api=Produce", "version=9", "error=MESSAGE_TOO_LARGE", `about="topic orders, partition 3"`,
		`reason="it has 9 bytes"`, "principal=User:ANONYMOUS", "client_id=wire", "client=127.0.0.1", "listener=TEST"} {
		if !strings.Contains(got[0], part) {
			t.Errorf("the line has no %s: %s", part, got[0])
		}
	}
	for _, k := range b.Stats().Keys {
		if k.Key == wire.KeyProduce && (len(k.Errors) != 1 || k.Errors[0] != ErrorCount{"MESSAGE_TOO_LARGE", 3}) {
			t.Errorf("errors of Produce: %+v", k.Errors)
		}
	}
}

// TestErrorLogIsRateLimited has one client refused again and again, and then very many.
func TestErrorLogIsRateLimited(t *testing.T) {
	const maxLinesPerSecond = 10 // of server.LogLimiter
	var r errorLog
	now := time.Unix(1000, 0)
	one := errorLogKey{clientID: "one", code: 3}
	if n, ok := r.allow(one, now); !ok || n != 0 {
		t.Fatal("the first line is not written")
	}
	for range 5 {
		if _, ok := r.allow(one, now.Add(errorLogInterval-1)); ok {
			t.Fatal("a repetition is written")
		}
	}
	if _, ok := r.allow(errorLogKey{clientID: "one", code: 4}, now); !ok {
		t.Error("another error of the client is not written")
	}
	if n, ok := r.allow(one, now.Add(errorLogInterval)); !ok || n != 5 {
		t.Errorf("after the pause: written %v, %d suppressed", ok, n)
	}
	now = now.Add(time.Hour)
	written := 0
	for i := range 10 * maxErrorLogKeys {
		if _, ok := r.allow(errorLogKey{clientID: fmt.Sprint(i)}, now); ok {
			written++
		}
	}
	if written != maxLinesPerSecond || len(r.seen) > maxErrorLogKeys {
		t.Errorf("%d lines in a moment, %d clients remembered", written, len(r.seen))
	}
	if n, ok := r.allow(one, now.Add(errorLogInterval)); !ok || n < 10*maxErrorLogKeys-maxLinesPerSecond {
		t.Errorf("afterwards: written %v, %d suppressed", ok, n)
	}
}

func TestLevels(t *testing.T) {
	for _, c := range []struct {
		key  int16
		err  *kerr.Error
		want slog.Level
	}{
		{wire.KeyProduce, kerr.NotLeaderForPartition, slog.LevelDebug}, {11, kerr.MemberIDRequired, slog.LevelDebug},
		{wire.KeyProduce, kerr.TopicAuthorizationFailed, slog.LevelWarn}, {wire.KeyProduce, kerr.KafkaStorageError, slog.LevelWarn},
		{19, kerr.TopicAlreadyExists, slog.LevelInfo}, {19, kerr.ThrottlingQuotaExceeded, slog.LevelInfo},
		{wire.KeyApiVersions, kerr.UnsupportedVersion, slog.LevelDebug}, {19, kerr.UnsupportedVersion, slog.LevelInfo},
	} {
		if got := levelOf(c.key, c.err.Code); got != c.want {
			t.Errorf("%s: %v, want %v", c.err.Message, got, c.want)
		}
	}
	for code := range expected {
		if alarming[code] {
			t.Errorf("%s is both expected and alarming", errorName(code))
		}
	}
}
