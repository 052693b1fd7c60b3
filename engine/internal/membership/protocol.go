package membership

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A subscription's user data is a layout.Claim, and an assignment's user data is the layout.Roster. Both are JSON,
// compressed with DEFLATE, because the group coordinator stores a roster for every member, all in one record. The
// worker of shard 0 is also assigned the splits topic's partition, so that Kafka's tools show who runs the pipeline.

const (
	// maxUserData bounds decompressed user data. A worker takes about 150 bytes of a roster.
	maxUserData = 1 << 20
	// maxPartitions is the largest options.state_partitions.
	maxPartitions = 1024
)

// assignor runs layout.Assign for the group's leader.
type assignor struct {
	format       int
	group, topic string
	claim        []byte
}

func (a assignor) Name() string     { return fmt.Sprint("millrace-format-", a.format) }
func (a assignor) UserData() []byte { return a.claim }

func (a assignor) Assign(members []client.GroupMember, _ map[string]int32) (map[string]client.Assignment, error) {
	var ids []string
	var claims []layout.Claim
	for _, m := range members {
		if claim, ok := readClaim(a.group, m); ok && slices.Contains(m.Topics, a.topic) {
			ids, claims = append(ids, m.ID), append(claims, claim)
		}
	}
	if claims == nil {
		return nil, fmt.Errorf("no member of group %s has a valid claim", a.group)
	}
	roster := layout.Assign(claims)
	data, plan := encode(roster), map[string]client.Assignment{}
	for i, id := range ids {
		assignment := client.Assignment{UserData: data}
		if slices.Contains(roster.Find(claims[i].Name).Assigned, 0) {
			assignment.Partitions = []client.TopicPartition{{Topic: a.topic}}
		}
		plan[id] = assignment
	}
	return plan, nil
}

// nameOf returns the name of the worker with a group instance ID.
func nameOf(group, instance string) string { return strings.TrimPrefix(instance, group+"/") }

// readClaim returns a member's claim, and whether it is valid. An invalid claim has only the name and shard 0.
func readClaim(group string, m client.GroupMember) (c layout.Claim, ok bool) {
	if ok = decode(m.UserData, &c) && valid(c.Worker) && inRange(c.Layout.Count()); !ok {
		c = layout.Claim{}
	}
	c.Name = nameOf(group, cmp.Or(m.Instance, m.ID))
	c.Assigned = slices.DeleteFunc(c.Assigned, func(shard int) bool { return shard == 0 })
	if len(m.Owned) > 0 {
		c.Assigned = append(c.Assigned, 0)
	}
	return c, ok
}

// readRoster returns an assignment's roster, or nil if it has no valid one.
func readRoster(a client.Assignment) *layout.Roster {
	var r layout.Roster
	if !decode(a.UserData, &r) || !inRange(r.Partitions) || !inRange(r.Running) || !inRange(r.Target) ||
		slices.ContainsFunc(r.Workers, func(w layout.Worker) bool { return !valid(w) }) {
		return nil
	}
	return &r
}

func valid(w layout.Worker) bool {
	return w.Workers > 0 && inRange(w.Partitions) && (!w.Cold || len(w.Assigned) > 0)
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
