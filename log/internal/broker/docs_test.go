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
}

// protocolDocs is docs/reference/kafka-protocol.md: what is served, from the handlers that serve it.
func protocolDocs() string {
	var b strings.Builder
	b.WriteString(docsIntro)
	b.WriteString("\n## Keys and versions\n\n")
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
	for _, h := range handlers() {
		if len(h.deviations) > 0 {
			fmt.Fprintf(&b, "\n### %s\n\n- %s\n", kmsg.NameForKey(h.key), strings.Join(h.deviations, "\n- "))
		}
	}
	b.WriteString(docsLimits())
	return b.String()
}

const docsIntro = `# The Kafka protocol

<!-- Generated from the handlers in log/internal/broker: go test ./log/internal/broker -run TestDocs -update -->

A Millrace node speaks Apache Kafka's protocol, as brokers of version 4 do.
The ranges of versions depend only on the cluster's finalized feature level
(` + "`millrace.version`" + `), so every node of a cluster gives the same answer; this is the latest level.

ApiVersions also carries the finalized features ` + "`transaction.version=2`" + ` (KIP-890),
` + "`group.version=1`" + ` (KIP-848) and ` + "`share.version=1`" + ` (KIP-932) from version 3 on, which is what makes clients use them.

An API key that is not listed, or a version outside its range, closes the connection,
as in Kafka; only ApiVersions is answered in any version.
`

const docsDeviations = `
## Deviations from Apache Kafka

- Record batches of format 2 are stored as they were received. Formats 0 and 1 are
  refused, and nothing is converted for an old consumer.
- Listeners are bound to loopback addresses unless told otherwise; on one without
  authentication everyone is ` + "`User:ANONYMOUS`" + `.
- The answer tells clients to connect to the address that they came to, unless an
  advertised address is set.
- Requests that brokers send to each other are not served, except AddPartitionsToTxn of
  versions 4 and 5, which takes the right to act on the cluster.
- A refused request has Kafka's error code for its version: a code that the version does not
  know is replaced by the nearest one (PRODUCER_FENCED by INVALID_PRODUCER_EPOCH,
  TRANSACTION_ABORTABLE by INVALID_TXN_STATE, KAFKA_STORAGE_ERROR by
  NOT_LEADER_OR_FOLLOWER). Messages beside the codes are Millrace's own.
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

Over one of these limits a request waits, or the node closes the connection and logs why.
[Connection limits](settings.md#connection-limits) are configurable.

| What | Limit |
|---|---|
`

const docsReservation = `
A small request, of up to 8 KiB and a few topics, partitions or groups, never waits for
those of other clients: each connection has that much memory for itself, beside the limits
above. Memory for a request above 256 KiB is reserved as its bytes arrive. When there is
too little, each client (user, address and client id) has an equal share, and the node
closes connections that are too slow, one after the other; its log names them.

A node [reserves memory for decoding](../adr/0001-requests-are-walked-before-they-are-decoded.md) first.
So an ordinary request can name about 40 000 topics, partitions or groups, and every
request at least 10 000; DescribeConfigs with synonyms or documentation can name 5 000.
`
