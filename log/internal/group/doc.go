// Package group implements the group coordinator: classic and consumer (KIP-848) groups,
// their committed offsets, transactional commits and offset expiry; and share groups (KIP-932),
// with the states that partition leaders save for them.
//
// Core is the state machine of one __consumer_offsets partition. The broker calls
// Coordinator, which hosts the cores of the partitions that this node leads:
//
//	resp, err := c.Handle(ctx, meta, req)  // JoinGroup, OffsetCommit, ...
//	err := c.WriteMarker(ctx, epoch, m)    // a transaction that committed offsets ends
//	all, err := c.Snapshot(ctx)            // every group with its offsets, for metrics
//
// The package does not know log end offsets, so it cannot compute consumer lag.
//
// A Core keeps one state and never rolls it back. A step applies a change and appends its records, and responses that
// could reveal the change wait for the commit. If the append fails, the core is discarded and the partition is
// replayed. docs/internals/storage-format.md has the records, and docs/internals/share-groups.md explains share groups.
//
// # Goroutines
//
// Package coord runs the cores. One goroutine steps each Core, so neither it nor its groups have a lock. This package
// starts goroutines only in [Coordinator.Snapshot], which asks all partitions at once and waits for them.
//
// # Files
//
//	the coordinator          coordinator.go, handle.go, config.go, errors.go, notice.go
//	the core                 core.go, env.go, group.go, records.go, replay.go
//	classic groups           membership.go, classic*.go
//	consumer groups          consumer*.go, reconcile.go, subscription.go, migrate.go
//	their assignors          assignor.go, balance.go
//	share groups             share*.go
//	committed offsets        offsets.go, commit.go, fetch.go, expiry.go, deletedtopics.go, returning.go
//	offsets in transactions  txncommit.go, producers.go
//	listing and deleting     describe.go, snapshot.go, delete.go
//
// # Terms
//
// A group's membership is its protocol: classic, consumer or share. A group migrates when it changes between the first
// two. To stage a record is to add it to the batch that the current step appends. The target is the assignment that a
// consumer group should reach, and a member reconciles when it moves towards its part of the target. A transaction's
// offsets are pending until its marker arrives. A returning topic is being imported from a backup of this cluster.
//
// # Tests
//
// script_test.go plays the scripts in testdata against a Core. random_test.go and consumerrandom_test.go run random
// histories. Package log tests groups through a whole node, as in log/groups_test.go and log/share_test.go, and the
// module conformance runs other projects' consumers.
package group
