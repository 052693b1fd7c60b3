// Command bench benchmarks Millrace against a naive program that does the same work.
//
//	go run ./bench                      every scenario, a table, bench-result.json
//	go run ./bench -quick               a smoke test
//	go run ./bench -only filter_map     scenarios with this name prefix
//	go run ./bench -rows 8000000        a larger input
//	go run ./bench -against HEAD~1      in turns with another revision
//
// It reports the whole process's CPU time per event, user and system, including the log. On a
// shared machine that varies by a tenth where wall time varies by half. The sides run alternately,
// and each ratio is the median over adjacent pairs.
//
// Inputs are written before measuring, exceed the caches, and have no duplicate rows, because a
// branch predictor memorizes short loops. Both sides' outputs are compared on the naive program's
// input, and all timed Millrace runs are compared with each other.
//
// README.md and docs/reference/performance.md have the results.
//
// # Processes and goroutines
//
// Scenarios run one after another, each with a fixture: a private node and its input topics. The program also starts
// itself in other roles: as a node that can be killed and measured alone, as the millrace command, and as a twin. A
// twin is this program built on another revision, and only one of the two works at a time. A fixture serves its node
// from a goroutine. Scenarios start further goroutines to run pipelines, to produce or consume beside them, and to wait
// for processes.
//
// # Files
//
//	running and reporting    main.go, measure.go, report.go, machine.go, twin.go
//	nodes, inputs, outputs   fixture.go, child.go, inputs.go, output.go, pipeline.go, registry.go
//	pipelines                scenarios.go, naive.go, works.go, formats.go, forward.go, mask.go, lookup.go,
//	                         ordered.go, corrected.go, iceberg.go, go*.go
//	latency and chains       latency.go, due.go, chain*.go
//	large state              keys*.go, trial.go, manifest.go, uncache_*.go, growth.go, statelevel.go
//	workers, little input    workers.go, trickle.go, folder.go, files.go, discovery.go, rewind.go, lintfolder.go
//	the console              charts.go, watch.go
//	one node                 clients.go, node.go, nodeclient.go, wire.go, peer.go, sync*.go, idle.go, partitions.go,
//	                         restart.go
//	clusters, tier, backups  cluster.go, tier*.go, backup.go
//
// # Terms
//
// A scenario is a named benchmark. A side is one way to do a scenario's work, and the last side is the baseline of the
// ratios. A figure is a number that a scenario derives from its measurements. A trial runs one pipeline in a process of
// each build.
//
// # Tests
//
// bench_test.go runs scenarios on small inputs. works_test.go checks that the pipelines are valid, and tests the twin.
// Some scenarios have a test file of their own name.
package main
