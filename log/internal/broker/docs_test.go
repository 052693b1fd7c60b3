package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
)

func TestDocsAreCurrent(t *testing.T) {
	golden(t, "../../../docs/reference/kafka-protocol.md", protocolDocs())
	golden(t, "../../../docs/internals/kafka-requests.md", requestDocs())
}

// protocolDocs is docs/reference/kafka-protocol.md: what is served, from the handlers that serve it.
func protocolDocs() string {
	var b strings.Builder
	b.WriteString(docsIntro)
	b.WriteString("| Key | Name | Versions |\n|--:|---|---|\n")
	for _, h := range handlers() {
		r := h.levels[len(h.levels)-1]
		fmt.Fprintf(&b, "| %d | %s | %d-%d", h.key, kmsg.NameForKey(h.key), max(r.min, h.served), r.max)
		if h.served > r.min {
			b.WriteString("; " + h.changes[0].text)
		}
		b.WriteString(" |\n")
	}
	b.WriteString(docsDeviations)
	b.WriteString(docsLimits())
	return b.String()
}

// requestDocs is docs/internals/kafka-requests.md: the deviations that each handler declares.
func requestDocs() string {
	var b strings.Builder
	b.WriteString(docsRequestsIntro)
	for _, h := range handlers() {
		if len(h.deviations) > 0 {
			fmt.Fprintf(&b, "\n## %s\n\n- %s\n", kmsg.NameForKey(h.key), strings.Join(h.deviations, "\n- "))
		}
	}
	return b.String()
}

const docsRequestsIntro = `# Deviations by request

<!-- Generated from the handlers in log/internal/broker: go test ./log/internal/broker -run TestDocs -update -->

This page lists where each request differs from Apache Kafka. [The Kafka protocol](../reference/kafka-protocol.md) has the versions, the limits and the differences that most users meet.
`

const docsIntro = `# The Kafka protocol

<!-- Generated from the handlers in log/internal/broker: go test ./log/internal/broker -run TestDocs -update -->

A Millrace node speaks the protocol of Apache Kafka 4, so Kafka's [clients](../guide/clients.md) and tools connect to it as to any broker:

` + "```" + `sh
kcat -b 127.0.0.1:9092 -L
` + "```" + `

This page lists the requests that a node serves, where it differs from Kafka, and its limits.

## Keys and versions

The versions depend only on the cluster's feature level (` + "`millrace.version`" + `), so all nodes of a cluster serve the same ones. The table shows the latest level.
As in Kafka, any other key or version closes the connection. Only ApiVersions is answered in every version.

ApiVersions also announces ` + "`transaction.version=2`" + ` (KIP-890), ` + "`group.version=1`" + ` (KIP-848) and ` + "`share.version=1`" + ` (KIP-932), so that clients use these features.

`

const docsDeviations = `
## Deviations from Apache Kafka

These are the differences that an application or an operator is likely to meet. [Deviations by request](../internals/kafka-requests.md) has the details for authors of clients.

### Defaults

- A topic keeps its records forever, because ` + "`retention.ms`" + ` is -1 rather than a week.
- A share group begins at the earliest record, and reads only committed records.
- The first rebalance of an empty group waits until nobody has joined for 100 ms. Kafka waits 3 s.
- A node listens on loopback. It tells each client to use the address that the client connected to, unless you set an advertised address.

### Records

- A node stores batches as it receives them, whatever ` + "`compression.type`" + ` says. It refuses the record formats 0 and 1, and converts nothing for old consumers.
- A node checks each batch's header and checksum, but usually does not decompress it. Only the consumer then notices a malformed record.
- If a topic has ` + "`isolation.level=read_committed`" + `, no consumer gets the records of open or aborted transactions. That holds at either isolation level, and the topic ends where its first open transaction begins. Only a share group follows its own ` + "`share.isolation.level`" + `.
- A consumer that names its rack always reads from an in-sync replica there. Kafka needs ` + "`replica.selector.class`" + ` for that.
- A node that is cut off from the controller and from an in-sync replica refuses records, even with ` + "`acks=1`" + `. Kafka takes such records, and later loses them.

### Administration

- The only dynamic broker configs are topic defaults, the settings of backups and the rates of replication throttles.
- A topic's settings that Kafka could refuse, such as ` + "`isolation.level`" + `, are described as read-only, so that MirrorMaker 2 leaves them out. You can still change them.
- You cannot delete, expand or reconfigure internal topics.
- A topic is not created automatically within five minutes after CreateTopics was refused for its name.
- Preferred leaders return by themselves, a few seconds after their node is in sync.
- Deleting a user's last credential closes the user's connections immediately.
- Requests between brokers are not served, except versions 4 and 5 of AddPartitionsToTxn, which need the right to act on the cluster.

### Errors

A refused request has Kafka's error code, with Millrace's own message. If the request's version does not know the code, it gets the nearest code that it knows.
PRODUCER_FENCED becomes INVALID_PRODUCER_EPOCH, TRANSACTION_ABORTABLE becomes INVALID_TXN_STATE, and KAFKA_STORAGE_ERROR becomes NOT_LEADER_OR_FOLLOWER.
`

// docsLimits is the table of the default limits.
func docsLimits() string {
	var l server.Limits
	l.SetDefaults()
	rows := [][2]string{
		{"a request", fmt.Sprintf("%s; a Produce %s", size(l.FrameBytes), size(l.ProduceBytes))},
		{"requests being read and handled, all connections", size(int(l.RequestBytes))},
		{"what they decode to and their answers take, all connections", size(int(l.DecodeBytes))},
		{"fetched records on their way out, all connections", size(int(l.ResponseBytes))},
		{"one Fetch answer", size(maxFetchBytes) + ", or one batch if that is larger"},
		{"unknown tagged fields of a request", fmt.Sprintf("%d, with %s", wire.MaxUnknownTags, size(wire.MaxUnknownTagBytes))},
		{"requests of a connection read ahead or waiting for their answer", fmt.Sprint(l.Pipelined)},
		{"memory of an idle connection", size(idleConnectionBytes)},
		{"silence before a connection is closed", l.Idle.String()},
		{"arrival of each " + size(server.ChunkBytes) + " of a request", l.ChunkTimeout.String()},
		{"departure of each " + size(server.ChunkBytes) + " of a response", l.FrameTimeout.String()},
		{"arrival of a request, departure of a response, while others wait for memory", l.FrameTimeout.String()},
		{"a Fetch's wait", maxFetchWait.String()},
		{"a Produce's wait for its commit", (maxProduceMillis * time.Millisecond).String()},
	}
	var b strings.Builder
	b.WriteString(docsLimitsIntro)
	for _, r := range rows {
		fmt.Fprintf(&b, "| %s | %s |\n", r[0], r[1])
	}
	b.WriteString(docsReservation)
	return b.String()
}

// size is a number of bytes as people write it.
func size(n int) string {
	if n >= 1<<20 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d KiB", n>>10)
}

const docsLimitsIntro = `
## Limits

These limits are fixed, except for the idle time, which is a [setting](settings.md#node-settings). Over a limit, a request waits, or the node closes the connection and logs why.

| What | Limit |
|---|---|
`

const docsReservation = `
Each connection has its own memory for a small request of up to 8 KiB, so such a request never waits for other clients.
Memory for a request above 256 KiB is reserved as its bytes arrive. When memory is short, each client (user, address and client id) gets an equal share,
and the node closes the connections that are too slow.

An ordinary request can name about 40 000 topics, partitions or groups, because a node [reserves memory for decoding](../adr/0001-requests-are-walked-before-they-are-decoded.md) first.
Every request can name at least 10 000, except DescribeConfigs with synonyms or documentation, which can name 5 000.

Fetch sessions, groups and [share groups](../internals/kafka-requests.md#sharefetch) have further limits, which are listed [with their requests](../internals/kafka-requests.md).
`
