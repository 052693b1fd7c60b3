// Command peers runs Millrace beside Flink SQL, Kafka Streams, DuckDB, DBSP and Apache Kafka on the same
// events, compares their results, and reports the processor time of each. See README.md.
//
// A figure counts only if the sides did the same work, so they get the same input. A side that keeps running, such as
// Flink or a broker, is a process of its own. It takes commands on its standard input and answers with the processor
// time that it has used. It outlives its jobs, so that a JVM keeps its compiled code. This program also starts itself
// as Millrace's side. The folder sides has the other sides' programs, and the folder works has the pipelines and
// queries.
//
// # Goroutines
//
// The works run one after another. Within a work, the steps that are not measured run for all sides at once. Other
// goroutines read the sides' clocks together, read the pacer's answers, consume results to time them, act as share
// consumers, wait for a command, and carry the connections of the proxy that delays packets. In Millrace's side, a
// goroutine runs the command.
//
// # Files
//
//	flags and the list of works   main.go, work.go
//	installing and running sides  install.go, lab.go, process.go, millrace.go, gooperator.go
//	engines on a backlog          engines.go, stream.go, feed.go
//	engines on steady input       steady.go, flow.go, pacer.go, service.go
//	other settings of engines     workers.go, processors.go, steps.go, link.go, proxy.go
//	large state                   state.go, crowd.go, dedup.go, lookups.go
//	queries                       queries.go, views.go, tpch.go, lasthour.go
//	brokers                       log.go, share.go, import.go
//	results and the report        rows.go, report.go, chart.go
//
// # Terms
//
// A side is one of the systems that are compared. A work is one task that several sides do, and a part is a group of
// works. A trial is one side's run of a work, and a job is that run with its topics and its consumer group. The lab
// owns the processes and the temporary files. A backlog is written in one transaction, so that an engine finds it all
// at once. A flow is steady input, which the pacer sends by the clock. Closers are events with much later times, which
// move the watermark so that all windows close.
//
// # Tests
//
// The tests here check the inputs, the works, the comparison of results and the report. conformance/nexmark compares
// the results of the Nexmark pipelines with DuckDB's.
package main
