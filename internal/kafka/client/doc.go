// Package client is a batch-oriented Kafka client. It provides leader discovery, raw
// fetches with read_committed, idempotent and transactional producers, group membership
// and topic creation. It works with any Cluster: the in-process log, another Millrace
// node or Apache Kafka.
//
// [Connect] opens a connection over the network, and a Session of package log is a [Cluster] in the same process. [New]
// makes a [Client] of a Cluster. A [Fetcher] reads partitions, each through a [Cursor]. A [Producer] or a [TxnProducer]
// writes records, and a [Group] is a membership in a consumer group. Close a Fetcher, a producer or a Group when it is
// no longer needed.
//
// # Map of the source
//
// A Client starts no goroutine that outlives a call. A Fetcher has one goroutine that looks up leaders, and one for
// each broker, which keeps a Fetch in flight and fills the cursors' queues. A producer has one goroutine, the sender,
// which starts another for each request or look-up. A [Generation] has a goroutine for its heartbeats. Over the
// network, franz-go's client (kgo) owns the connections. Short-lived goroutines ping the first broker, ask for metadata
// on the watchdog's behalf, and wait for each broker to learn of a new topic.
//
//	the client, errors, retries  client.go, metadata.go, errors.go, backoff.go
//	connecting                   connect.go, connecterrors.go, security.go, renewal.go
//	a Cluster on kgo             kgo.go, dialer.go, watchdog.go, spares.go
//	fetching                     fetch*.go, cursor.go, unreadable.go
//	reading what was fetched     batches.go, records.go
//	producing                    producer.go, accumulator.go, queue.go, sender.go, inflight.go, discard.go,
//	                             idletopics.go
//	records that brokers refuse  topicrules.go, refusedrecords.go
//	transactions                 txn.go, txnrequests.go
//	groups                       group.go, generation.go, assignor.go, groupoffsets.go, describegroup.go
//	topics and their offsets     topics*.go, offsets.go, findtime.go, trim.go, rights.go
//
// The accumulator collects a producer's records into one open batch for each partition. A spare is an extra connection
// for requests that a broker may hold for long. The watchdog frees requests from a broker that has vanished without
// closing its connections.
//
// The tests here run against kfake, which is franz-go's broker for tests, and against a node in the same process; see
// harness_test.go. The tests of package engine use the client throughout, and conformance/pipelines runs it against
// Apache Kafka.
package client
