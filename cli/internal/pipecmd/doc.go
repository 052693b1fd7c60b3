// Package pipecmd has the commands that write, check and run pipelines.
//
// Each exported function returns one command of the program. Package dsl reads the files and package engine runs them;
// this package has the flags, the output, and the process around the pipelines of run.
//
// run takes one file or a folder, and treats one file as a special case of a folder. A runner holds what the pipelines
// share: the data directory, the log and the admin server. A supervisor keeps the pipelines in step with their files,
// with one job for each pipeline. supervisor.go has its invariants.
//
// # Goroutines
//
// Only run starts goroutines here. The supervisor works on the command's goroutine, which alone changes the set of
// jobs. It starts one goroutine for the pool of memory, and one that waits for saved files. A reload takes its steps
// side by side, and waits for them. Each job has a goroutine that executes its pipeline, and starts it again if
// necessary. Others draw the progress line, watch the worker's role or a comparison, and ask whether a pipeline that
// has ended was deleted.
//
// # Files
//
//	create                      create*.go, describe.go
//	lint                        lint.go, connect.go, survey.go
//	finding pipeline files      pipelinefiles.go
//	test, eval and list         test.go, eval.go, list.go
//	explain and schema          pipeline.go
//	plan and cleanup            plan.go, cleanup.go
//	run: flags and the process  run.go, runner.go, stateflags.go, allow.go
//	run: files and reloads      supervisor.go, runfiles.go, reload.go, job.go, watch.go
//	run: one execution          runpipeline.go, compare.go
//	run: what it prints         announce.go, runsummary.go, nooutput.go
//
// # Terms
//
// A version is a pipeline file as it was read at one moment. A reload reads the files again, and a step is what it does
// about one pipeline. An allowance is what a file beside a pipeline's file permits that pipeline to give up, such as
// its state.
//
// # Tests
//
// The few tests here cover helpers. The commands are tested in package cli: see cli/run_test.go, cli/folder_test.go,
// cli/watch_test.go, cli/create_test.go, cli/lint_test.go and cli/plan_test.go, among others. Package examples runs the
// guides' transcripts, and conformance/pipelines runs pipelines over Apache Kafka.
package pipecmd
