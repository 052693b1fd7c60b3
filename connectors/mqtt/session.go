package mqtt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/packets"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/relay"
	"github.com/millrace/millrace/internal/contract/connector"
)

// idPrefix begins every client ID.
const idPrefix = "millrace-"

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
func (s *session) subscribe(ctx context.Context) error {
	removed := slices.DeleteFunc(strings.Split(string(s.to.Cursor()), "\x00"), func(filter string) bool {
		return filter == "" || slices.Contains(s.filters, filter)
	})
	if err := s.setCursor(ctx, slices.Concat(s.filters, removed)); err != nil {
		return err
	}
	if err := s.conn.send(subscription(s.filters, retainedIfNew)); err != nil || len(removed) == 0 {
		return err
	}
	return s.conn.send(&packets.Unsubscribe{PacketID: 2, Topics: removed, Properties: &packets.Properties{}})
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
			p.payload = bytes.TrimPrefix(p.payload, []byte("\ufeff"))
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
		if err := checkGrants(s.filters, p); err != nil {
			return err
		}
		s.health.Outage(nil)
	case *packets.Unsuback:
		if i := slices.IndexFunc(p.Reasons, isFailure); i >= 0 {
			return &connectors.SetupError{Problem: "the broker keeps a filter that was removed from `topics`: " + reason(p.Reasons[i], p.Reason(i)), Fix: "allow the user to unsubscribe"}
		}
		return s.setCursor(ctx, s.filters)
	}
	return nil
}

func isFailure(code byte) bool { return code >= 0x80 }

func subscription(filters []string, retained byte) *packets.Subscribe {
	p := &packets.Subscribe{PacketID: 1, Properties: &packets.Properties{}}
	for _, filter := range filters {
		p.Subscriptions = append(p.Subscriptions, packets.SubOptions{Topic: filter, QoS: 1, RetainHandling: retained})
	}
	return p
}

// checkGrants returns a SetupError for each filter that the broker has not granted at QoS 1.
func checkGrants(filters []string, ack *packets.Suback) (err error) {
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
	for err = c.send(subscription(filters, retainedNever)); err == nil; {
		var p packet
		p, err = readPacket(c.in)
		if ack, ok := p.control.(*packets.Suback); ok && err == nil {
			return checkGrants(filters, ack)
		}
	}
	return err
}
