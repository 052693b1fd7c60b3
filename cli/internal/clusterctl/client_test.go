package clusterctl

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// fixedStatus is a broker that always reports the same.
type fixedStatus clusterapi.Status

func (s fixedStatus) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	resp := kmsg.NewPtrDescribeClusterResponse()
	clusterapi.Put(&resp.UnknownTags, clusterapi.Status(s))
	return resp, nil
}

// The first seed was cut off from a healthy cluster, and the commands advised a recovery.
func TestCutOffSeedIsPassedOver(t *testing.T) {
	cutOff := fixedStatus{From: 1, Controller: -1}
	c := Client{brokers: []kmsg.Requestor{cutOff, fixedStatus{From: 2, Controller: 3}, cutOff}}
	if s, err := c.Prepare(t.Context()); err != nil || s.From != 2 || c.current != 1 {
		t.Errorf("%+v from seed %d: %v", s, c.current, err)
	}
	c = Client{brokers: []kmsg.Requestor{cutOff, cutOff}}
	if _, err := c.Prepare(t.Context()); err == nil || strings.Contains(err.Error(), "recover") {
		t.Errorf("with only that seed: %v", err)
	}
}
