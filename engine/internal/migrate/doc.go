// Package migrate raises what a pipeline has stored to the present format, committed.Format. It is the only package of
// the engine that knows the forms which earlier releases wrote; see docs/internals/epochs.md.
//
// Format 0 is all that releases up to v0.3.0 wrote. They recorded no format, so a step tells their forms apart by the
// fields that are missing. Where such a record lacks a fact, the step states what the present format says about an
// unknown fact, or assumes that the pipeline file is the one that ran last.
//
// A migration is a list of steps that change a [Pipeline] in memory. Every preview of an old pipeline runs them, such as
// `millrace plan`. The take-over runs them once more, and commits the difference in one transaction. So a step follows
// these rules:
//
//  1. It changes nothing but its Pipeline.
//  2. It refuses the pipeline by returning an error that tells the user what to do. Nothing is written then.
//  3. It accepts its own output in Pipeline.Records, since a pipeline without transactions can crash halfway.
//
// To change the format, raise committed.Format, add steps that run if Pipeline.Record.Format is below it, and keep an
// archive of the last release in cli/testdata/state.
package migrate
