package mqtt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/relay"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/text/bom"
)

// idPrefix begins every client ID.
const idPrefix = "millrace-"

// filtersPerPacket is the most that AWS IoT takes in one SUBSCRIBE or UNSUBSCRIBE.
const filtersPerPacket = 8

// The values of Retain Handling.
const (
	retainedIfNew = 1 // or every connection would get the retained messages again
	retainedNever = 2
)

// session is one connection of a source to its session on the broker.
//
// MQTT cannot list a session's subscriptions, so the cursor does: it holds every filter that may be
// subscribed, separated by NUL. A filter is added before it is subscribed, and removed after it is unsubscribed.
type session struct {
	*source
	conn   *conn
	to     connectors.Intake
	health connectors.Health

	ungranted    requests
	unsubscribes int // that the broker has not answered

	records []connectors.IntakeRecord
	parts   []connectors.IntakePart
	acks    []byte
}

// receive implements connectors.IntakePlan.Receive. It connects once: after any loss, such as "session
// taken over", the engine must first confirm that this worker still owns the pipeline.
func (s *source) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	owner, ok := connectors.Service[connectors.Ownership](env)
	if !ok {
		return errors.New("only a running pipeline can subscribe")
	}
	uid, err := owner.UID(ctx)
	if err != nil {
		return err
	}
	c, err := s.connect(ctx, env.Dir, idPrefix+uid.String(), s.expiry)
	if err != nil {
		return err
	}
	defer c.close()
	if to.Cursor() != nil && !c.resumed {
		env.Lose("session_expired", 0, "the broker no longer has the session, and with it the messages since the last connection; check session_expiry and the broker's persistence")
	}
	if c.expiry < s.expiry.Truncate(time.Second) && env.Logger != nil {
		env.Logger.Warn(fmt.Sprintf("source %s: the broker keeps the session for only %v, so a longer stop loses messages; raise the broker's limit, or set session_expiry: %ds",
			env.Node, c.expiry, max(c.expiry/time.Second, 1)))
	}
	ss := &session{source: s, conn: c, to: to, health: env.Health()}
	if err := ss.subscribe(ctx); err != nil {
		return err
	}
	return relay.Run(ctx, func() (packet, int, error) {
		p, err := readPacket(c.in)
		return p, len(p.topic) + len(p.payload), err
	}, c.interrupt, func(batch []packet) error { return ss.store(ctx, batch) })
}

// subscribe asks for the source's filters, and gives up those that an edit has removed. The answers
// arrive among the messages.
func (s *session) subscribe(ctx context.Context) (err error) {
	removed := slices.DeleteFunc(strings.Split(string(s.to.Cursor()), "\x00"), func(filter string) bool {
		return filter == "" || slices.Contains(s.filters, filter)
	})
	if err := s.setCursor(ctx, slices.Concat(s.filters, removed)); err != nil {
		return err
	}
	if s.ungranted, err = s.conn.subscribe(s.filters, retainedIfNew); err != nil {
		return err
	}
	for some := range slices.Chunk(removed, filtersPerPacket) {
		s.unsubscribes++
		if err := s.conn.send(&packets.Unsubscribe{PacketID: uint16(len(s.ungranted) + s.unsubscribes), Topics: some, Properties: &packets.Properties{}}); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) setCursor(ctx context.Context, filters []string) error {
	return s.to.Append(ctx, nil, []byte(strings.Join(filters, "\x00")))
}

// store appends a batch's messages, and then acknowledges them in their order.
func (s *session) store(ctx context.Context, batch []packet) error {
	s.records = s.records[:0]
	s.parts = s.parts[:0]
	s.acks = s.acks[:0]
	for _, p := range batch {
		if p.control != nil {
			if err := s.handle(ctx, p.control); err != nil {
				return err
			}
			continue
		}
		if s.table && len(p.payload) == 0 {
			p.payload = nil
		} else if s.text {
			p.payload = bom.Trim(p.payload)
		}
		s.parts = append(s.parts, connectors.IntakePart{Name: topicPart, Value: p.topic})
		s.records = append(s.records, connectors.IntakeRecord{Value: p.payload, Parts: s.parts[len(s.parts)-1:], Fault: p.fault})
		if p.id != 0 {
			s.acks = appendAck(s.acks, p.id)
		}
	}
	if len(s.records) == 0 {
		return nil
	}
	if err := s.to.Append(ctx, s.records, nil); err != nil {
		return err
	}
	return s.conn.write(s.acks)
}

func (s *session) handle(ctx context.Context, p packets.Packet) error {
	switch p := p.(type) {
	case *packets.Suback:
		if err := s.ungranted.answer(p); err != nil || len(s.ungranted) > 0 {
			return err
		}
		s.health.Outage(nil)
	case *packets.Unsuback:
		if i := slices.IndexFunc(p.Reasons, isFailure); i >= 0 {
			return &connectors.SetupError{Problem: "the broker keeps a filter that was removed from `topics`: " + reason(p.Reasons[i], p.Reason(i)), Fix: "allow the user to unsubscribe"}
		}
		if s.unsubscribes--; s.unsubscribes == 0 {
			return s.setCursor(ctx, s.filters)
		}
	}
	return nil
}

func isFailure(code byte) bool { return code >= 0x80 }

// requests holds the filters of each SUBSCRIBE that the broker has not answered, by the packet's ID.
type requests map[uint16][]string

// subscribe sends packets whose IDs count from 1.
func (c *conn) subscribe(filters []string, retained byte) (requests, error) {
	sent := requests{}
	for some := range slices.Chunk(filters, filtersPerPacket) {
		p := &packets.Subscribe{PacketID: uint16(len(sent) + 1), Properties: &packets.Properties{}}
		for _, filter := range some {
			p.Subscriptions = append(p.Subscriptions, packets.SubOptions{Topic: filter, QoS: 1, RetainHandling: retained})
		}
		if err := c.send(p); err != nil {
			return nil, err
		}
		sent[p.PacketID] = some
	}
	return sent, nil
}

// answer removes a request, and returns a SetupError for each of its filters that the broker has not granted at QoS 1.
func (r requests) answer(ack *packets.Suback) (err error) {
	filters := r[ack.PacketID]
	delete(r, ack.PacketID)
	if len(ack.Reasons) != len(filters) {
		return connectors.Transient(fmt.Errorf("the broker has answered %d of %d filters", len(ack.Reasons), len(filters)))
	}
	for i, code := range ack.Reasons {
		switch {
		case isFailure(code):
			err = errors.Join(err, &connectors.SetupError{
				Problem: fmt.Sprintf("the broker refuses the filter %s: %s", filters[i], reason(code, ack.Reason(i))), Fix: "allow the user to subscribe to it, or remove it from `topics`"})
		case code == 0:
			err = errors.Join(err, &connectors.SetupError{
				Problem: fmt.Sprintf("the broker grants the filter %s only QoS 0, which loses messages", filters[i]), Fix: "allow QoS 1; in Mosquitto, raise max_qos"})
		}
	}
	return err
}

// check subscribes in a session of its own, which ends with the connection. It leaves out shared
// subscriptions, where it would take messages from the others.
func (s *source) check(ctx context.Context, env connectors.Env) error {
	if err := connector.RefuseTemporaryLog(env); err != nil {
		return err
	}
	c, err := s.connect(ctx, env.Dir, idPrefix+connectors.NewUID().String(), 0)
	if err != nil {
		return err
	}
	defer c.close()
	filters := slices.DeleteFunc(slices.Clone(s.filters), func(filter string) bool { return strings.HasPrefix(filter, sharePrefix) })
	if len(filters) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, c.interrupt)()
	ungranted, err := c.subscribe(filters, retainedNever)
	for err == nil && len(ungranted) > 0 {
		var p packet
		p, err = readPacket(c.in)
		if ack, ok := p.control.(*packets.Suback); ok && err == nil {
			err = ungranted.answer(ack)
		}
	}
	return err
}
