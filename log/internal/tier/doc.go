// Package tier keeps the older records of partitions in an object store (KIP-405). It uploads,
// reads and deletes objects; package replica evicts local records and routes reads here.
//
// The local log and its replication know nothing of the tier, which is an older stretch of offsets
// in front of them. The metadata has one meta.TierState per partition. Each object's name points to
// its predecessor, so that state and one listing give the exact Chain, without a manifest or a
// conditional write.
//
//  1. Only offsets below the last stable offset are uploaded, with all checksums verified.
//  2. An object counts once the controller has committed it, in the current leader epoch,
//  3. and only if it begins at the state's End. The leader learns that from its metadata.
//  4. Local records are evicted only below the committed End.
//  5. Readers follow the chain. They never choose an object by its offsets alone.
//  6. A leader whose log ends below End restarts it there before it serves.
//  7. After an unclean election, so does one whose log differs from the tier.
//  8. Objects are deleted only below a committed Start, some time later, and if no backup needs them.
//  9. Only an offset below Start is out of range.
//  10. A log that restarts above offset 0 inherits the state of its producers.
//  11. Only one of a cluster and its copies writes and deletes; see ownership.
//
// docs/internals/tiered-storage.md has the format. Backups use the same objects; see attempt, and
// docs/internals/backups.md.
//
// # Goroutines
//
// [Tier.Run] starts the loops and waits for them. Two loops fill the caches of blocks and of indexes, with a goroutine
// for each load. One loop checks the store and its markers. Unless the tier is read-only, four more loops run: one
// steps the leaders' uploaders, a few at a time; one purges; one takes backups and sweeps their garbage while the node
// is the controller; one watches for other clusters' backups. A backup asks its nodes side by side. Uploading a backup,
// sweeping and reading a backup use several goroutines too.
//
// # Files
//
//	the node's access        tier.go, store.go, check.go
//	objects and their chain  object.go, format.go, chain.go, partition.go, border.go
//	uploading                uploader.go, write.go, body.go
//	reading                  read.go, readahead.go, cache.go, failures.go
//	deleting                 expiry.go, purge.go
//	who owns the store       owner.go, marker.go, renewal.go, claim.go, claimplan.go, fork.go
//	backups                  backup*.go, manifest.go, predecessor.go
//	checking all objects     verify.go
//
// # Terms
//
// An orphan is an object whose upload was never committed. A marker is an object that the owning cluster keeps
// replacing, which shows a copy of the cluster that it is not the owner. A claim makes a cluster the owner. A fork is a
// second history of one partition. A purge deletes the objects of a topic that is deleted or no longer tiered. A
// backup's cut is the moment at which all logs stand still.
//
// # Tests
//
// The tests here cover the formats, the cache, chains, ownership and the steps of a backup. Package
// log/internal/sim/isr simulates the tier with replication. log/tier*_test.go and log/backup*_test.go run whole nodes.
// conformance/soak and conformance/recovery use MinIO.
package tier
