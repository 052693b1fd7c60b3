package log

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// describe gives a config's value, source and synonyms as one line.
func describe(w *wire, kind kmsg.ConfigResourceType, resource, key string) string {
	w.t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	rr := kmsg.NewDescribeConfigsRequestResource()
	rr.ResourceType, rr.ResourceName, rr.ConfigNames = kind, resource, []string{key}
	req.Resources = append(req.Resources, rr)
	r := ask[*kmsg.DescribeConfigsResponse](w, 4, req).Resources[0]
	if r.ErrorCode != 0 || len(r.Configs) != 1 {
		return fmt.Sprintf("error %d, %d configs", r.ErrorCode, len(r.Configs))
	}
	c := r.Configs[0]
	line := fmt.Sprintf("%s from %d:", *c.Value, c.Source)
	for _, s := range c.ConfigSynonyms {
		line += fmt.Sprintf(" %s=%s(%d)", s.Name, *s.Value, s.Source)
	}
	return line
}

// change sets configs, or removes those whose value is empty.
func change(w *wire, kind kmsg.ConfigResourceType, resource string, configs ...[2]string) int16 {
	w.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	rr := kmsg.NewIncrementalAlterConfigsRequestResource()
	rr.ResourceType, rr.ResourceName = kind, resource
	for _, kv := range configs {
		rc := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		rc.Name, rc.Value = kv[0], &kv[1]
		if kv[1] == "" {
			rc.Op, rc.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		}
		rr.Configs = append(rr.Configs, rc)
	}
	req.Resources = append(req.Resources, rr)
	return ask[*kmsg.IncrementalAlterConfigsResponse](w, 1, req).Resources[0].ErrorCode
}

// A default for all nodes reaches topics at once and stays over a restart; tools show
// where a value comes from by its source and synonyms.
func TestDefaultsForAllNodes(t *testing.T) {
	const topic, broker = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	fs := vfstest.NewMem()
	n := openNode(t, fs)
	addr := serve(t, n)
	own := "900"
	createTopic(t, addr, "plain", 1, nil)
	createTopic(t, addr, "own", 1, map[string]*string{"max.message.bytes": &own})
	w := dial(t, addr)
	if got := describe(w, topic, "plain", "max.message.bytes"); got != "1048588 from 5: message.max.bytes=1048588(5)" {
		t.Errorf("at first: %s", got)
	}
	if code := change(w, broker, "", [2]string{"message.max.bytes", "1000"}, [2]string{"log.retention.ms", "5000"}); code != 0 {
		t.Fatalf("set for all nodes: error %d", code)
	}
	for _, c := range [][3]string{
		{"plain", "max.message.bytes", "1000 from 3: message.max.bytes=1000(3) message.max.bytes=1048588(5)"},
		{"own", "max.message.bytes", "900 from 1: max.message.bytes=900(1) message.max.bytes=1000(3) message.max.bytes=1048588(5)"},
		{"__consumer_offsets", "max.message.bytes", "1048588 from 5: message.max.bytes=1048588(5)"},
	} {
		if got := describe(w, topic, c[0], c[1]); got != c[2] {
			t.Errorf("%s of %s: %s\nwant %s", c[1], c[0], got, c[2])
		}
	}
	if got := describe(w, broker, "1", "log.retention.ms"); got != "5000 from 3: log.retention.ms=5000(3) log.retention.ms=-1(5)" {
		t.Errorf("of the node: %s", got)
	}
	if got := describe(w, broker, "", "log.retention.ms"); got != "5000 from 3: log.retention.ms=5000(3)" {
		t.Errorf("of all nodes: %s", got)
	}
	large := batchOf(record.Plain(), [2]string{"k", string(make([]byte, 1000))})
	if got := produced(ask[*kmsg.ProduceResponse](w, 9, produceRequest("plain", [16]byte{}, large))).ErrorCode; got != kerr.MessageTooLarge.Code {
		t.Errorf("a batch above the new limit: error %d", got)
	}

	closeNode(t, n)
	w = dial(t, serve(t, openNode(t, fs)))
	if got := describe(w, topic, "plain", "retention.ms"); got != "5000 from 3: log.retention.ms=5000(3) log.retention.ms=-1(5)" {
		t.Errorf("after a restart: %s", got)
	}
	if code := change(w, broker, "", [2]string{"message.max.bytes", ""}); code != 0 {
		t.Fatalf("remove: error %d", code)
	}
	if got := produced(ask[*kmsg.ProduceResponse](w, 9, produceRequest("plain", [16]byte{}, large))).ErrorCode; got != 0 {
		t.Errorf("a batch below the default: error %d", got)
	}
}

// MirrorMaker 2 removes what a topic's source has not set, and kafka-reassign-partitions
// the throttles of every node: refused, it took the whole change with it.
func TestWhatIsNotSetCanBeRemoved(t *testing.T) {
	_, addr := newNode(t)
	createTopic(t, addr, "t", 1, map[string]*string{"compression.type": new("lz4")})
	w := dial(t, addr)
	for _, c := range []struct {
		kind     kmsg.ConfigResourceType
		resource string
	}{
		{kmsg.ConfigResourceTypeTopic, "t"}, {kmsg.ConfigResourceTypeBroker, "1"}, {kmsg.ConfigResourceTypeBroker, ""}, {kmsg.ConfigResourceTypeGroupConfig, "g"},
	} {
		if code := change(w, c.kind, c.resource, [2]string{"leader.replication.throttled.rate"}, [2]string{"log.retention.ms"}, [2]string{"retention.ms"}); code != 0 {
			t.Errorf("kind %d, %q: error %d", c.kind, c.resource, code)
		}
	}
	if got := describe(w, kmsg.ConfigResourceTypeTopic, "t", "compression.type"); got != "lz4 from 1: compression.type=lz4(1) compression.type=producer(5)" {
		t.Error(got)
	}
	if got := describe(w, kmsg.ConfigResourceTypeTopic, "t", "leader.replication.throttled.replicas"); got != " from 5:" {
		t.Errorf("a config that nodes have no default for: %q", got)
	}
}

// kafka-reassign-partitions --throttle and Cruise Control set rates on each node before
// they do anything else: refused, the tool ended there.
func TestThrottleRatesAreKept(t *testing.T) {
	const broker, rate = kmsg.ConfigResourceTypeBroker, "leader.replication.throttled.rate"
	fs := vfstest.NewMem()
	n := openNode(t, fs)
	w := dial(t, serve(t, n))
	if code := change(w, broker, "1", [2]string{rate, "5000"}, [2]string{"follower.replication.throttled.rate", "5000"}); code != 0 {
		t.Fatalf("set on the node: error %d", code)
	}
	if code := change(w, broker, "", [2]string{rate, "7000"}); code != 0 {
		t.Fatalf("set on all nodes: error %d", code)
	}
	if code := change(w, broker, "1", [2]string{rate, "-1"}); code != kerr.InvalidRequest.Code {
		t.Errorf("a rate below zero: error %d", code)
	}
	closeNode(t, n)
	w = dial(t, serve(t, openNode(t, fs)))
	for _, c := range []struct{ node, want string }{
		{"1", "5000 from 2: " + rate + "=5000(2) " + rate + "=7000(3)"},
		{"", "7000 from 3: " + rate + "=7000(3)"},
	} {
		if got := describe(w, broker, c.node, rate); got != c.want {
			t.Errorf("of node %q: %s\nwant %s", c.node, got, c.want)
		}
	}
	if code := change(w, broker, "1", [2]string{rate}); code != 0 {
		t.Errorf("remove from the node: error %d", code)
	}
	if got, want := describe(w, broker, "1", rate), "7000 from 3: "+rate+"=7000(3)"; got != want {
		t.Errorf("removed from the node: %s\nwant %s", got, want)
	}
	if code := change(w, broker, "", [2]string{rate}); code != 0 {
		t.Errorf("remove from all nodes: error %d", code)
	}
	if got := describe(w, broker, "1", rate); got != "error 0, 0 configs" {
		t.Errorf("removed from all nodes: %s", got)
	}
}

// kafka-reassign-partitions --throttle names the replicas in the configs of every topic that
// it is given, and those of a whole node include the log's own.
func TestThrottledReplicasOfTheLogsOwnTopics(t *testing.T) {
	const topic, own, replicas = kmsg.ConfigResourceTypeTopic, "__consumer_offsets", "leader.replication.throttled.replicas"
	_, addr := newNode(t)
	w := dial(t, addr)
	for _, c := range []struct {
		key, value string
		code       int16
		want       string
	}{
		{replicas, "0:1", 0, "0:1 from 1: " + replicas + "=0:1(1)"},
		{replicas, "", 0, " from 5:"},
		{"cleanup.policy", "delete", kerr.InvalidRequest.Code, "compact from 1: cleanup.policy=compact(1) log.cleanup.policy=delete(5)"},
	} {
		if code := change(w, topic, own, [2]string{c.key, c.value}); code != c.code {
			t.Errorf("%s=%s: error %d, want %d", c.key, c.value, code, c.code)
		}
		if got := describe(w, topic, own, c.key); got != c.want {
			t.Errorf("%s=%s: %s\nwant %s", c.key, c.value, got, c.want)
		}
	}
}

func TestBrokerConfigsThatCannotBeChanged(t *testing.T) {
	_, addr := newNode(t)
	w := dial(t, addr)
	for _, c := range []struct{ node, key, value string }{
		{"", "num.partitions", "3"}, {"", "nonsense", "1"}, {"", "log.retention.ms", "soon"}, {"", "node.id", "2"},
		{"1", "log.retention.ms", "1"}, {"1", "num.partitions", "3"}, {"2", "log.retention.ms", "1"}, {"one", "log.retention.ms", "1"},
	} {
		if got := change(w, kmsg.ConfigResourceTypeBroker, c.node, [2]string{c.key, c.value}); got != kerr.InvalidRequest.Code {
			t.Errorf("%s=%s of node %q: error %d", c.key, c.value, c.node, got)
		}
	}
	if got := change(w, kmsg.ConfigResourceTypeBroker, "", [2]string{"log.retention.ms", "1"}, [2]string{"log.retention.ms", "2"}); got != kerr.InvalidRequest.Code {
		t.Errorf("the same one twice: error %d", got)
	}
	// AlterConfigs replaces all of them, and Kafka refuses a null value.
	legacy := func(value *string) int16 {
		req := kmsg.NewPtrAlterConfigsRequest()
		rr := kmsg.NewAlterConfigsRequestResource()
		rr.ResourceType = kmsg.ConfigResourceTypeBroker
		rr.Configs = []kmsg.AlterConfigsRequestResourceConfig{{Name: "log.segment.bytes", Value: value}}
		req.Resources = append(req.Resources, rr)
		return ask[*kmsg.AlterConfigsResponse](w, 2, req).Resources[0].ErrorCode
	}
	change(w, kmsg.ConfigResourceTypeBroker, "", [2]string{"log.retention.ms", "1"})
	if got := legacy(nil); got != kerr.InvalidRequest.Code {
		t.Errorf("null: error %d", got)
	}
	size := "2048"
	if got := legacy(&size); got != 0 {
		t.Errorf("AlterConfigs: error %d", got)
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	rr := kmsg.NewDescribeConfigsRequestResource()
	rr.ResourceType = kmsg.ConfigResourceTypeBroker
	req.Resources = append(req.Resources, rr)
	var keys []string
	for _, c := range ask[*kmsg.DescribeConfigsResponse](w, 4, req).Resources[0].Configs {
		keys = append(keys, c.Name)
	}
	if !slices.Equal(keys, []string{"log.segment.bytes"}) {
		t.Errorf("set for all nodes: %v", keys)
	}
}

// describeTopics returns the value of a config for each topic, with a note if it is read-only.
func describeTopics(w *wire, key string, topics ...string) (values []string) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{key}})
	}
	for _, r := range ask[*kmsg.DescribeConfigsResponse](w, 4, req).Resources {
		for _, c := range r.Configs {
			values = append(values, *c.Value+map[bool]string{true: " read-only"}[c.ReadOnly])
		}
	}
	return values
}

// MirrorMaker copied isolation.level, Kafka refused the topic, and a table's copy then expired after a week.
func TestSettingsThatKafkaRefusesAreReadOnly(t *testing.T) {
	_, addr := newNode(t)
	w := dial(t, addr)
	for key, value := range map[string]string{"isolation.level": "read_committed", "segment.bytes": "4096", "compression.gzip.level": "0"} {
		createTopic(t, addr, key, 1, map[string]*string{key: &value})
		// Such a tool also leaves the setting out when it replaces all of them.
		replace := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: key}}}
		code := ask[*kmsg.AlterConfigsResponse](w, 2, replace).Resources[0].ErrorCode
		if got := describeTopics(w, key, key); code != 0 || !slices.Equal(got, []string{value + " read-only"}) {
			t.Errorf("%s is %q, error %d", key, got, code)
		}
		code = change(w, kmsg.ConfigResourceTypeTopic, key, [2]string{key, ""})
		if got := describeTopics(w, key, key); code != 0 || strings.Contains(fmt.Sprint(got), "read-only") {
			t.Errorf("%s is %q after its removal, error %d", key, got, code)
		}
	}
}

// kafka-topics --under-min-isr-partitions listed the healthy partitions of a single node.
func TestDescribedMinInSyncFitsTheReplicas(t *testing.T) {
	_, addr := newNode(t)
	createTopic(t, addr, "unset", 1, nil)
	createTopic(t, addr, "set", 1, map[string]*string{"min.insync.replicas": new("2")})
	if got := describeTopics(dial(t, addr), "min.insync.replicas", "unset", "set"); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("min.insync.replicas is %q", got)
	}
}
