// Package mqtt implements the `mqtt` source, which subscribes to an MQTT 5 broker at QoS 1.
//
// The broker keeps a session under the source's UID, and the source acknowledges a message only once it is in
// the intake; see connectors.IntakePlan. A successor takes the session over, and gets the rest again.
package mqtt

import (
	"cmp"
	_ "embed"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSource(naming.Builtin(sourceSpec)) }

var topicPart = []byte("topic")

// defaultPorts lists the schemes.
var defaultPorts = map[string]string{"mqtt": "1883", "mqtts": "8883"}

//go:embed source.md
var sourceDoc string

var sourceSpec = &connectors.SourceSpec{
	Name:    "mqtt",
	Summary: "Subscribes to topics of an MQTT 5 broker.",
	Doc:     sourceDoc,
	Fields: slices.Concat([]spec.Field{
		{Name: "url", Type: spec.String, Required: true, Secret: true, Doc: "`mqtt://user:password@host:1883`, or `mqtts://…` for TLS"},
		{Name: "topics", Type: spec.Names, Required: true, Example: "[sensors/+/temp]", Doc: "the topic filters, in which `+` stands for one level and `#` for the rest"},
		{Name: "session_expiry", Type: spec.Duration, Default: "7d", Min: "1s", Max: "3650d", Doc: "how long the broker should keep the session, and queue its messages, while no worker is connected"},
		netconf.TLSField,
	}, connectors.IntakeFields),
	FormatKinds: codec.Messages,
	Default:     "json",
	Record:      []connectors.Part{topic.ReceivedPart, {Name: string(topicPart), Type: columnar.Type{Kind: columnar.String}, Doc: "the topic that the message was published to"}},
	Example: `readings:
  mqtt: {url: "mqtt://127.0.0.1:1883", topics: [sensors/+/temp]}
  schema: {value: float64}
  record: {device: 'split(topic, "/")[1]'}`,
	Plan: plan,
}

// source is a validated mqtt source.
type source struct {
	broker
	filters []string
	expiry  time.Duration
	table   bool // an empty message deletes a row
	text    bool // a message can begin with a byte order mark
}

func plan(in connectors.SourceInput) (_ *connectors.SourcePlan, err error) {
	s := &source{expiry: in.Config.Get("session_expiry").Duration, table: in.Table}
	if s.broker, err = planBroker(in.Config); err != nil {
		return nil, err
	}
	if s.filters, err = planFilters(in.Config.Get("topics")); err != nil {
		return nil, err
	}
	if f, ok := codec.Lookup(in.Format.Name); ok {
		s.text = f.Kinds&codec.Text != 0
	}
	return topic.PlanIntake(in, connectors.SourcePlan{
		Intake: &connectors.IntakePlan{Receive: s.receive}, Check: s.check,
		Condition: "for messages of QoS 1 or 2, within the broker's session expiry and queue limit",
	})
}

func planURL(cfg spec.Config) (*url.URL, error) {
	at := cfg.Get("url")
	u, err := url.Parse(at.Text)
	if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" || strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
		return nil, spec.Errorf(at.Pos, "type-mismatch", "url must be mqtt://host:port or mqtts://host:port, optionally with user:password@ before the host")
	}
	return u, nil
}

func planBroker(cfg spec.Config) (b broker, err error) {
	if b.url, err = netconf.PlanSecrets(cfg, netconf.Server, planURL); err != nil {
		return b, err
	}
	u := b.url.Get()
	b.address, b.secure = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme])), u.Scheme == "mqtts"
	if b.tls, err = netconf.PlanTLS(cfg); err == nil && b.tls.Set && !b.secure {
		err = spec.Errorf(cfg.Get("tls").Pos, "unknown-key", "tls needs a url that begins with mqtts://")
	}
	return b, err
}
