// Package isr tests replication, the controller and the tier together, in simulated histories.
//
// Every decision comes from the code that ships: meta.Controller, replication.Leader and
// Follower, and replica.FateOf. Disks, connections and the quorum are models. The quorum is an
// ordered log that nodes apply late; package sim's own tests run raft. That leaves a history
// cheap enough to play thousands.
//
// Tiered histories add idempotent producers, transactions, unclean elections and forks. They run
// tier.Locate, MustRestart and Chain; the store, the uploader and producer state are models.
//
//	go test ./log/internal/sim/isr -seeds 100000                                # more histories
//	TEST_FULL=1 TEST_COMPILER=1 go test ./log/internal/sim/isr -run Mutants -v  # which check notices each broken rule
package isr
