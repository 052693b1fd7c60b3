package mqtt

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

func parse(options, keys string) (*dsl.Graph, error) {
	file := "pipeline: p\nsources:\n  s: {mqtt: {" + options + "}, schema: {n: int64}, " + keys + "}\nsinks:\n  o: {from: s, stdout: {}}\n"
	return dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
}

func planOf(t *testing.T, url, topics, keys string) *connectors.SourcePlan {
	t.Helper()
	g, err := parse(fmt.Sprintf(`url: "%s", topics: [%s]`, url, topics), keys)
	if err != nil {
		t.Fatal(err)
	}
	return g.Nodes[0].Source
}

func TestConformance(t *testing.T) {
	connectortest.TestIntake(t, connectortest.Intake{New: func(t *testing.T) (*connectors.IntakePlan, func(string)) {
		b := newFakeBroker(t)
		return planOf(t, b.url, "a/+", "").Intake, b.publish
	}})
}

func TestPlanRefuses(t *testing.T) {
	const url = `url: "mqtt://u:hunter2@127.0.0.1", `
	for options, want := range map[string]string{
		`url: "tcp://u:hunter2@127.0.0.1", topics: a`:    "url must be",
		`url: "mqtt://u:hunter2@127.0.0.1/a", topics: a`: "url must be",
		url + `topics: a, tls: {ca: c}`:                  "mqtts://",
		url + `topics: ["a/#/b"]`:                        "not a topic filter",
		url + `topics: [a+]`:                             "not a topic filter",
		url + `topics: []`:                               "topics",
	} {
		if _, err := parse(options, ""); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", options, err, want)
		}
	}
}

// A broker like AWS IoT closed the connection at nine filters, and nothing said that it kept the session for only an hour.
func TestABrokerWithLimits(t *testing.T) {
	b := newFakeBroker(t)
	b.locked(func() { b.expiry = new(uint32(3600)) })
	box, log := connectortest.NewInbox(), new(bytes.Buffer)
	env := connectors.Env{Logger: slog.New(slog.NewTextHandler(log, nil))}
	plan := planOf(t, b.url, "a, b, c, d, e, f, g, h, i, j", "")
	if err := plan.Check(t.Context(), env); err != nil {
		t.Fatal(err)
	}
	r := box.Start(t, plan.Intake, env)
	r.AwaitConnected()
	_ = r.Stop()
	b.locked(func() {
		if len(b.subscribed) != 10 || !strings.Contains(log.String(), "session_expiry: 3600s") {
			t.Errorf("subscribed to %v, and logged %q", b.subscribed, log)
		}
	})
}

func TestAsksForALosslessSession(t *testing.T) {
	b := newFakeBroker(t)
	r := connectortest.NewInbox().Start(t, planOf(t, b.url, `"a/#"`, "").Intake, connectors.Env{})
	r.AwaitConnected()
	_ = r.Stop()
	b.locked(func() {
		c := b.connect
		if c.CleanStart || *c.Properties.SessionExpiryInterval != 7*86400 || *c.Properties.ReceiveMaximum != 4096 || c.Username != "u" || string(c.Password) != "hunter2" {
			t.Errorf("connected with %v", c)
		}
		if want := []packets.SubOptions{{Topic: "a/#", QoS: 1, RetainHandling: 1}}; !slices.Equal(b.subscribed, want) {
			t.Errorf("subscribed to %v", b.subscribed)
		}
	})
}

// A run without --data acknowledged messages, and a restart had forgotten them.
func TestRefusesALogThatEndsWithTheRun(t *testing.T) {
	err := planOf(t, newFakeBroker(t).url, `"a/#"`, "").Check(t.Context(), connectors.Env{}.WithService(connectors.TemporaryLog{}))
	if err == nil || !strings.Contains(err.Error(), "--data") {
		t.Errorf("got %v", err)
	}
}

// A stop between the append and its acknowledgements would repeat the messages in the next run.
func TestCleanStopAcknowledgesInOrder(t *testing.T) {
	b, box := newFakeBroker(t), connectortest.NewInbox()
	r := box.Start(t, planOf(t, b.url, "a/+", "").Intake, connectors.Env{})
	r.AwaitConnected()
	for i := range 500 {
		b.publish(fmt.Sprint(i))
	}
	first := r.Await(500)[0]
	_ = r.Stop()
	b.locked(func() {
		if len(b.unacked) > 0 || b.disordered || string(first.Parts[0].Value) != "a/1" {
			t.Errorf("%d messages are not acknowledged; out of order: %v; the first has %q", len(b.unacked), b.disordered, first.Parts)
		}
	})
}

func TestEditUnsubscribesOnce(t *testing.T) {
	b, box := newFakeBroker(t), connectortest.NewInbox()
	for _, topics := range []string{"a, b", "b, c", "b, c"} {
		r := box.Start(t, planOf(t, b.url, topics, "").Intake, connectors.Env{})
		r.AwaitConnected()
		for range 2 { // the second follows the UNSUBACK
			n := len(box.Values())
			b.publish("{}")
			r.Await(n + 1)
		}
		_ = r.Stop()
	}
	b.locked(func() {
		if !slices.Equal(b.unsubscribed, []string{"a"}) {
			t.Errorf("unsubscribed from %q", b.unsubscribed)
		}
	})
}

func TestWarnsIfTheSessionIsGone(t *testing.T) {
	b, box := newFakeBroker(t), connectortest.NewInbox()
	for run, want := range []bool{false, false, true} {
		var logged strings.Builder
		r := box.Start(t, planOf(t, b.url, "a", "").Intake, connectors.Env{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		r.AwaitConnected()
		if _ = r.Stop(); strings.Contains(logged.String(), "no longer has the session") != want {
			t.Errorf("run %d has logged %q", run, &logged)
		}
		if run == 1 {
			b.locked(func() { b.id = "" })
		}
	}
}

func TestTakenOverSessionIsNotResumed(t *testing.T) {
	b, box := newFakeBroker(t), connectortest.NewInbox()
	plan := planOf(t, b.url, "a", "")
	first := box.Start(t, plan.Intake, connectors.Env{})
	first.AwaitConnected()
	box.Start(t, plan.Intake, connectors.Env{})
	if err := first.Wait(); !errors.Is(err, connectors.ErrTransient) || !strings.Contains(err.Error(), "session taken over") {
		t.Error(err)
	}
}

func TestWrongSetup(t *testing.T) {
	with := func(refusal, grant byte) string {
		b := newFakeBroker(t)
		b.locked(func() { b.refusal, b.grant = refusal, grant })
		return b.url
	}
	answering := func(text string) string {
		return serveTCP(t, func(c net.Conn) {
			_, _ = io.WriteString(c, text)
			_, _ = io.Copy(io.Discard, c)
		})
	}
	for url, want := range map[string]string{
		with(packets.ConnackNotAuthorized, 1): "check the user and password",
		with(0, 0x87):                         "refuses the filter a: not authorized",
		with(0, 0):                            "only QoS 0",
		answering("\x20\x02\x00\x01"):         "does not speak MQTT 5",
		answering("HTTP/1.1 400 Bad Request"): "does not speak MQTT 5",
	} {
		plan := planOf(t, url, "a", "")
		for _, err := range []error{plan.Check(t.Context(), connectors.Env{}), connectortest.NewInbox().Start(t, plan.Intake, connectors.Env{}).Wait()} {
			if _, ok := errors.AsType[*connectors.SetupError](err); !ok || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v, want a SetupError with %q and no secret", err, want)
			}
		}
	}
	if err := planOf(t, with(packets.ConnackServerBusy, 1), "a", "").Check(t.Context(), connectors.Env{}); !errors.Is(err, connectors.ErrTransient) {
		t.Errorf("a busy broker: %v", err)
	}
}

func TestEmptyAndOversizedMessages(t *testing.T) {
	for keys, deletes := range map[string]bool{"": false, "record: {k: topic}, table: k": true} {
		b := newFakeBroker(t)
		r := connectortest.NewInbox().Start(t, planOf(t, b.url, "a/+", keys).Intake, connectors.Env{})
		r.AwaitConnected()
		b.publish(strings.Repeat("x", maxPacketBytes))
		b.publish("")
		got := r.Await(2)
		if got[0].Fault == nil || len(got[0].Value) != shownBytes || got[1].Fault != nil || (got[1].Value == nil) != deletes {
			t.Errorf("%s: %v with %d bytes, then %#v", keys, got[0].Fault, len(got[0].Value), got[1])
		}
	}
}

func encode(p packets.Packet) []byte {
	var b bytes.Buffer
	_, _ = p.WriteTo(&b)
	return b.Bytes()
}

// FuzzPacket compares messages with the library's.
func FuzzPacket(f *testing.F) {
	none := &packets.Properties{}
	f.Add(encode(&packets.Publish{Topic: "a/b", QoS: 1, PacketID: 7, Payload: []byte("{}"), Properties: &packets.Properties{User: []packets.User{{Key: "k", Value: "v"}}}}))
	f.Add(encode(&packets.Publish{Topic: "a", Properties: none}))
	f.Add(encode(&packets.Suback{Reasons: []byte{1}, Properties: none}))
	f.Add([]byte{packets.DISCONNECT << 4, 0})
	f.Add([]byte{packets.PUBLISH << 4, 4, 0, 1, 'a', 9})
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := readPacket(bufio.NewReader(bytes.NewReader(data)))
		if err != nil || got.control != nil {
			return
		}
		if p, err := packets.ReadPacket(bytes.NewReader(data)); err == nil {
			want := p.Content.(*packets.Publish)
			if string(got.topic) != want.Topic || got.id != want.PacketID || !bytes.Equal(got.payload, want.Payload) {
				t.Fatalf("got %+v, want %v", got, want)
			}
		}
	})
}

func BenchmarkReadPacket(b *testing.B) {
	data := bytes.Repeat(encode(&packets.Publish{Topic: "sensors/17/temp", QoS: 1, PacketID: 7, Payload: []byte(`{"value":21.5}`), Properties: &packets.Properties{}}), 1000)
	b.SetBytes(int64(len(data)))
	b.ReportAllocs()
	for b.Loop() {
		for in, err := bufio.NewReader(bytes.NewReader(data)), error(nil); err == nil; {
			_, err = readPacket(in)
		}
	}
}

// JSON with a byte order mark was an error row, although a file and a request can have one.
func TestDropsAByteOrderMark(t *testing.T) {
	b := newFakeBroker(t)
	r := connectortest.NewInbox().Start(t, planOf(t, b.url, "a/+", "").Intake, connectors.Env{})
	r.AwaitConnected()
	b.publish("\ufeff{}")
	if got := r.Await(1)[0].Value; string(got) != "{}" {
		t.Errorf("stored %q", got)
	}
}
