// Package log embeds a Kafka-compatible broker in a Go program: a durable, partitioned log
// that serves Kafka clients over the network and in-process.
//
//	node, err := log.Open(ctx, log.Options{DataDir: "data"})
//	defer node.Close(ctx)
//	go node.Serve(ctx, "localhost:9092")                     // clients of the network
//	session := node.Session(log.SessionOptions{ClientID: "me"}) // and of this process
//
// A Node is one broker. Its metadata is always a raft group; a single node is a cluster of
// one. The engine does not import this package: it reaches any log through internal/kafka/client.
//
// # Map of the source
//
// This package puts a node together. The work is done in the packages below log/internal: storage keeps the partitions
// on disk, replica copies them, meta has the metadata, broker handles requests, and group and txn are the coordinators.
// ARCHITECTURE.md shows how they fit together.
//
// Those parts own most of a node's goroutines. Open starts the rest in followMetadata, and Close waits for them. One
// goroutine tells the coordinators which partitions the node leads. Others drop the offsets of deleted topics, wait for
// the node to become ready, watch the disk fill, and take the partitions offline if the disk
// fails. The loops of the packages route, status and join run there too. [Listener.Serve] has a goroutine for each
// bound socket, and one that registers the listener if that has failed before. A member that has a new address checks
// it in a goroutine while the metadata opens.
//
//	opening and closing         node.go, open.go, openfiles.go
//	options                     options.go, clusteroptions.go, coordinatoroptions.go, settings*.go
//	clients                     listen.go, listener.go, advertise.go, session.go
//	users and their rights      users.go, authorize.go, distinguishedname.go
//	joining and stopping        membership.go, heartbeats.go, handover.go
//	hosting the coordinators    coordinators.go
//	health and metrics          ready.go, status*.go, metrics*.go
//	a stopped node's directory  verify.go, recover.go, restore.go
//	claiming the tier           tierclaim.go
//
// A voter is a node that votes in the raft group of the metadata. A member is a node of a cluster, unlike a lone node,
// which opens no port for other nodes. The tier is the object store that holds older records and backups.
//
// The tests here run whole nodes, and so also test the packages below log/internal. harness_test.go and
// cluster_harness_test.go start the nodes, and testdata/releases has data directories that releases wrote. The module
// conformance runs other projects' Kafka clients against the program, also under faults (conformance/soak), and
// compares its answers with Apache Kafka's (conformance/differential).
package log
