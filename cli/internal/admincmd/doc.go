// Package admincmd has the commands that manage a running cluster over Kafka's protocol.
//
// Each exported function returns one command of the program, with its subcommands. A command parses its flags, connects
// with package remote, sends its requests and prints the result. Package clusterctl does the work behind the cluster
// commands, and package importer that of cluster import. Commands that run a node or work on a data directory are in
// package nodecmd.
//
// # Goroutines
//
// A command works on its caller's goroutine, with five exceptions. produce reads its input in a goroutine, because a
// read of a terminal or pipe cannot be interrupted. topic describe asks all leaders for offsets at once. cluster import
// shows its progress from a goroutine. consume --share watches for a group that stands still. A listing that must ask
// every broker probes in a goroutine whether a broker hangs.
//
// # Files
//
//	topic                    topic.go, topicalter.go, topictier.go
//	produce                  produce.go, lines.go
//	consume                  consume.go, consumeshare.go, consumestalls.go
//	records with a schema    framing.go
//	group and txn            group.go, groupseek.go, txn.go
//	config and quota         config.go, quota.go
//	user and acl             user.go, acl.go
//	cluster                  cluster*.go
//	waiting out a fail-over  unavailable.go
//
// # Terms
//
// A move is the reassignment of one partition, which the controller carries out by itself while a watcher shows the
// progress. A framer turns JSON into the payload of a registered schema, and an unframer does the reverse.
//
// # Tests
//
// The few tests here cover helpers. The commands are tested in package cli, which runs them against nodes: see
// cli/records_test.go, cli/group_test.go, cli/acl_test.go, cli/cluster_test.go and cli/import_test.go, among others.
// conformance/import_test.go imports from Apache Kafka.
package admincmd
