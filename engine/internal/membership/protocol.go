package membership

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/json"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A subscription's user data is a layout.Claim, and an assignment's user data is the layout.Roster. Both are JSON,
// compressed with DEFLATE, because the group coordinator stores a roster for every member, all in one record. The
// worker of shard 0 is also assigned the splits topic's partition, which is all that a legacy worker understands.

const (
	protocol = "millrace"
	// legacyProtocol is the only protocol that legacy workers offer. They follow whatever the leader assigns.
	legacyProtocol = "roundrobin"

	// maxUserData bounds decompressed user data. A worker takes about 150 bytes of a roster.
	maxUserData = 1 << 20
	// maxPartitions is the largest options.state_partitions.
	maxPartitions = 1024
)

// assignor runs layout.Assign for the group's leader.
type assignor struct {
	protocol     string
	group, topic string
	claim        []byte
}

func (a assignor) Name() string     { return a.protocol }
func (a assignor) UserData() []byte { return a.claim }

func (a assignor) Assign(members []client.GroupMember, _ map[string]int32) (map[string]client.Assignment, error) {
	members = slices.DeleteFunc(slices.Clone(members), func(m client.GroupMember) bool { return !slices.Contains(m.Topics, a.topic) })
	var claims []layout.Claim
	for _, m := range members {
		claims = append(claims, readClaim(a.group, m))
	}
	roster := layout.Assign(claims)
	data, plan := encode(roster), map[string]client.Assignment{}
	for i, m := range members {
		assignment := client.Assignment{UserData: data}
		if slices.Contains(roster.Find(claims[i].Name).Assigned, 0) {
			assignment.Partitions = []client.TopicPartition{{Topic: a.topic}}
		}
		plan[m.ID] = assignment
	}
	return plan, nil
}

// nameOf returns the name of the worker with a group instance ID.
func nameOf(group, instance string) string { return strings.TrimPrefix(instance, group+"/") }

// readClaim returns a member's claim. A member without a valid claim counts as a legacy worker.
func readClaim(group string, m client.GroupMember) (c layout.Claim) {
	if !decode(m.UserData, &c) || c.Released() || !valid(c.Worker) || !inRange(c.Layout.Count()) {
		c = layout.Claim{Generation: math.MaxInt32}
	}
	c.Name = nameOf(group, cmp.Or(m.Instance, m.ID))
	c.Assigned = slices.DeleteFunc(c.Assigned, func(shard int) bool { return shard == 0 })
	if len(m.Owned) > 0 {
		c.Assigned = append(c.Assigned, 0)
	}
	return c
}

// readRoster returns an assignment's roster, or nil if the leader is a legacy worker.
func readRoster(a client.Assignment) *layout.Roster {
	var r layout.Roster
	if !decode(a.UserData, &r) || !inRange(r.Partitions) || !inRange(r.Running) || !inRange(r.Target) ||
		slices.ContainsFunc(r.Workers, func(w layout.Worker) bool { return !valid(w) }) {
		return nil
	}
	return &r
}

func valid(w layout.Worker) bool {
	return (w.Released() || w.Workers > 0 && inRange(w.Partitions)) && (!w.Cold || len(w.Assigned) > 0)
}

func inRange(count int) bool { return count > 0 && count <= maxPartitions }

func encode(v any) []byte {
	var data bytes.Buffer
	w, _ := flate.NewWriter(&data, flate.DefaultCompression) // the level is valid, and a Buffer does not fail
	_ = json.NewEncoder(w).Encode(v)
	_ = w.Close()
	return data.Bytes()
}

func decode(data []byte, v any) bool {
	return json.NewDecoder(io.LimitReader(flate.NewReader(bytes.NewReader(data)), maxUserData)).Decode(v) == nil
}
