// Package workers tests one pipeline on many machines, over three brokers of Apache Kafka and over three
// Millrace nodes. Every worker and broker is a process in a network namespace of its own.
//
// While input arrives, workers and brokers are killed, frozen and cut off, the file is replaced in a rolling
// update, and the number of shards goes 1, 3, 2, 1. The output must equal that of an undisturbed worker.
// The test logs how long results paused at each step, but asserts nothing about time.
//
//	go test ./workers -v                                    # the short form
//	go test ./workers -v -workers.for=10m -timeout 30m      # random faults for ten minutes
//	go test ./workers -v -workers.pauses=3 -timeout 30m     # only workers fail, each way three times
//	go test ./workers -v -run Upgrade -workers.from=PROGRAM # nodes and workers begin with an earlier release
package workers
