// Package meta defines the cluster's metadata: topics, partitions and their leaders, brokers
// and configs. Partition data, groups and transactions have their own logs.
//
// Readers use an Image, an immutable view at one log index. Changes go through the Controller,
// a pure state machine that turns requests into records. The package has no disk, network or
// clock: quorum replicates the records, raftlog stores them, and host runs all three on a node.
// This package starts no goroutine. docs/internals/metadata-log.md has the formats and the protocol.
//
// Most files hold one subject from end to end: a [Record] with its encoding, the apply method that changes an Image,
// and the requests whose decide methods produce the record. The Controller decides against the committed image plus its
// own proposals, so two concurrent requests cannot both take one name. Every change of a partition passes through
// revise, which alone picks leaders and raises epochs; revision.go has its invariants.
//
// # Files
//
//	the image                   image.go, apply.go, tree.go, id.go
//	records and feature levels  record.go, entry.go, features*.go
//	the controller              controller.go, requests.go, requesttypes.go, report.go
//	members of the cluster      nodes.go, invitations.go, authority.go, retire.go
//	brokers, failure detection  brokers.go, brokerstate.go, heartbeats.go, sessions.go, producerids.go
//	topics                      topics.go, refusedtopics.go, imports.go
//	partitions and leaders      partitions.go, revision.go, isr.go, elections.go, placing.go, reassign.go
//	configs                     configs.go, defaults.go, groupconfigs.go, shareconfigs.go
//	users, ACLs and quotas      scram.go, acls.go, quotas.go
//	the tier and backups        tier*.go, backup.go, restored.go
//
// # Terms
//
// A node is a member of the cluster, and a broker is the registration of a node that serves partitions. A fenced broker
// is down or still starting: it leads nothing and is in no ISR. The ISR is a partition's in-sync replicas. The ELR is
// its eligible leader replicas (KIP-966), which have left the ISR but have all committed records. A move is the
// reassignment of one partition. The feature level selects the versions of the records that the cluster writes.
//
// # Tests
//
// The scripts in testdata/controller and testdata/scenarios play requests and failures against the Controller. The
// golden files in testdata pin the records, the forwarded requests and each feature level. Package log/internal/sim/isr
// runs the Controller with replication in simulated histories, and package log tests whole clusters.
package meta
