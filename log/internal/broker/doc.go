// Package broker implements the request handlers of the Kafka API. They authorize a request
// and pass it to replica, group, txn or meta; package server owns the connections. The
// broker keeps no durable state.
//
// Each API key has one file, which registers its handler, its versions and what each
// version changed. The same handler serves connections (Serve) and this process (Do).
//
// # Locks
//
// Handlers run under no lock and read metadata from an immutable image. Four mutexes guard
// one table each and are never held across I/O: fetchSessions.mu, firstBatches.mu,
// topicTable.mu and errorLog.mu. Only the last nests: it is held while calling a
// server.LogLimiter.
//
// # Goroutines
//
// A handler runs on a goroutine of package server, or on that of the caller of Do. A long poll starts no goroutine:
// partitions call back, and wake the handler. ListOffsets searches tiered partitions side by side, and waits for those
// searches. The Broker's one lasting goroutine closes the connections of deleted users.
//
// # Files
//
//	one API key each             [0-9]*.go
//	dispatching a request        broker.go, registry.go, call.go
//	rights and quotas            authorize.go, throttle.go
//	topics, leaders, brokers     partitions.go, partitionbatch.go, roster.go, staleness.go
//	helpers of Produce           batches.go, firstbatches.go, imports.go
//	helpers of Fetch             longpoll.go, fetchsession.go, fetchbuffers.go, fetchhidden.go, isolation.go, nearest.go
//	share groups' requests       sharerequest.go, sharepoll.go, sharelog.go
//	configs as clients see them  configs.go, groupconfigs.go
//	Millrace's own requests      operator.go
//	error codes and counters     errors.go, stats.go
//
// The file of an API key begins with the key's number, as in 00_produce.go. docs/internals/share-groups.md follows a
// ShareFetch, and docs/reference/security.md lists the ACLs that each key needs.
//
// # Terms
//
// A call is one request as its handler sees it. A spec describes an API key and its versions, which can depend on the
// cluster's feature level. A deferred response lets the connection's next request be handled meanwhile. The roster is
// the brokers that a caller can use: they are not fenced, and have the caller's listener.
//
// # Tests
//
// The tests here cover connections, long polls, fetch sessions, quotas and error codes. testdata has the versions that
// each feature level advertises. Most handlers are tested in package log, through a whole node. The module conformance
// runs other projects' clients, and conformance/differential compares the answers to random requests with Apache
// Kafka's.
package broker
