// Package lifecycle holds the property test of a pipeline's whole life. It has no code of its own.
//
// A seed draws a scenario: a pipeline composed of all verbs, its input, and a history of arrivals,
// runs, stops, pauses, crashes, frozen workers, deleted state directories and edits. The test plays the
// history on the real engine, connectors and log, in virtual time, and compares the sinks with a
// naive model that sees all input at once. These laws must hold:
//
//  1. Pieces equal the whole. Runs over growing input leave every table as one run would, and write
//     every final row of a stream once, and no other. Late rows are counted, and so are the provisional
//     rows that a stream does not get. The exception: old rows are late in a new file, and in one
//     that a newer file has superseded; see law 9.
//  2. An edit behind a table equals a fresh start, or is refused with a remedy that works. So does one
//     that reads or retypes a column of rows that an operator holds. Any other edit
//     to a stream applies to later rows and keeps state. A plan agrees with the run, and a refused
//     version does not disturb the running one.
//  3. A neutral step changes nothing, not even the order of rows with equal times.
//  4. A replaced worker changes no state, checkpoint, file or topic.
//  5. What is missing is noticed, and the message names the way on.
//  6. Results do not depend on the memory budget, which may change from run to run. The exception:
//     under pressure a finished file stops holding windows open even if it is not superseded, so old
//     rows added to it are late.
//  7. Results do not depend on the number of workers, nor on any change of it. TestShards plays its
//     histories on a fleet, whose workers join, stop, die and freeze while rows arrive, and take edits
//     one after another. The pipeline gets the shards that its file asks for, an update switches once,
//     and a stopped pipeline rests at a cut.
//  8. A rewind, also after one that was killed, writes every row of a stream from its time on again, and
//     none that an undisturbed run would not. Every table ends as in that run. So does what a query
//     reads of a topic, unless the rewind has called its mark inexact.
//  9. What is final stays final: after a new file with old rows, a raised lateness, or an operator put in
//     front. Each row counts or is late. The results of superseded files become final.
//  10. A change outside the pipeline is followed or named, and a plan agrees with the run. Obeying the message, also
//     through crashes, gives the tables of a fresh start. A second run with the same flags changes nothing.
//  11. Only real states show. Each version of an atomic target behind a changefeed is the answer at some commit of its
//     database, in their order, and a stream's row is joined as of its commit. Deliveries continue under load. A run
//     that stops at a rejected row leaves such a version too, and a correction of the target or the row lets it continue.
//  12. Retention is neutral. After input that was read is deleted, a step is refused and changes nothing, or all that it
//     does not touch equals the model. No flag changes a final window whose input is gone. An edit of an aggregate's
//     columns needs a flag only to add a call, and consent only to replace one. No total is replaced without that.
//  13. Nothing is partial in silence. Any other value equals the model, is null or absent, or its sink publishes a loss.
//     An added call is right or null until the user consents. A group that has all its rows has its values. While all
//     input is there, a rebuild leaves no loss and needs no consent. The exception: a rebuild of a sink alone cannot give
//     it the final windows of an earlier version. An edit of a stream applies to later rows, so the reader of closed
//     windows keeps the values of a replaced call if a gap prevents its rebuild.
//  14. An operator behind a table equals its query over that table, after any history, unless it has a loss. A row that
//     feeds a lookup's table finds itself there.
//  15. A query of a sink equals the model's rows, also by range, or says why not. Rows that are held from one query to
//     the next give the answer of a fresh read of the log.
//  16. Ordered input gives the results of a backlog, whenever it arrives, also through two pipelines. The exception: a row
//     is late if the clock has emitted a result that closes its time. Results come when they are due, and no sooner.
//  17. A chain of pipelines is as exact as one. With on_silence: wait, a pipeline that is cut into several gives the results
//     of the uncut one: no row is late, and a result comes without further input once it is due there. No reader
//     waits for out_of_order again. Behind a compacted topic, the results count every record that was read or is left.
//     After a bad deploy, a rewind with --downstream gives the results of the right file, also if it is killed and run again.
//  18. Without a bound, a pipeline is refused before its first row, or ends with the result of a batch over all rows. That holds
//     in any order, with any pauses and wrong dates, and through a chain. Results show without further input. A refusal names
//     a line that ends it, and a window that writes to a topic is not refused.
//  19. With a bound, no row within it of its source's newest correctly dated row is late, whatever the pauses. Every other row
//     is counted, or kept once: by the reader of the late rows, by that of the errors, or in the pipeline's own topic.
//
// TestLive plays law 16, with sparse partitions, pauses of the input, and workers that stop and catch up.
//
// TestChains plays law 17 on two to four pipelines, which are paused, stopped, killed and rewound while their topics grow
// and are compacted. It follows the manual in these exceptions, or does not draw them:
//
//   - A topic without records names no writer, so nothing is due behind it. A reader with idle: never has one partition.
//   - A reader waits for the out_of_order that it has beyond its writer's, unless that has set late rows aside. If an
//     expression computes its time column, it also stays behind its own newest row.
//   - The topic of a table does not grow, since its keys would move.
//   - A reader is either rewound or has its topic compacted, since a rewind needs the records that it has read.
//
// TestCorrections and TestRefusals hold law 18, and TestBounds law 19. Their rows come out of order, after outages, from
// stalled partitions, and from clocks that are a day or a year wrong. Behind a writer without event time, law 19 only accounts for rows.
//
// TestAging plays laws 12 to 15 on scenarios of their own, which last for days. Input is trimmed, compacted or deleted,
// sources are moved, and the user edits, rewinds and follows the advice of each refusal, with or without consent. With -v
// it counts the refusals, since they obey every law. Every fourth seed is about operators that forget final windows.
//
// Streams are compared by their rows and tables by their last values. Where a result depends on
// the order of arrival, the columns concerned are ignored, which leaves lost and doubled rows.
//
//	go test ./engine/internal/lifecycle -run 'TestLaws|TestAging|TestLive|TestChains|TestCorrections|TestBounds' -seeds 5000 -timeout 1h
//	go test ./engine/internal/lifecycle -seed 17 -seeds 1 -v
//	go test ./engine/internal/lifecycle -run FaultAtEveryStep -every-step
//
// A failure prints its seed and the smallest scenario found that fails in the same way. A seed
// fixes the scenario but not the order of goroutines, so a rare failure may need -count.
//
// The model gives up where the manual allows several results, and such a scenario is not drawn.
// Nor is arithmetic on floats and decimals. Only laws 16 to 19 have idle partitions.
//
// The files, without their suffix _test.go:
//
//	scenario, pipeline, history                   what a seed draws
//	draw, drawhistory, drawverb, drawedit         how; a new operator gets an entry in drawverb
//	drawfleet                                     the same for several workers
//	model, relation                               how the model evaluates a pipeline
//	stateless, aggregate, select, join            the model of each operator
//	keyed                                         the same for match and for a program's own keyed operator
//	times                                         expiry, changes and the time of arrival, in pipelines of their own
//	values                                        objects, maps and computed lists in aggregate and unnest
//	formulas                                      expressions around an aggregate; previous and next
//	joinwhere, ties                               join conditions and existence; top with ties
//	relational                                    unions and outer joins of tables; joins of integers with floats
//	regular                                       regular joins with a stream
//	over                                          over, row_id, peers and exact percentiles
//	clock                                         filters by the clock
//	source, sink                                  connectors: their model, and their real input and output
//	feed, journal, remote                         sources with an intake and with truncations; a sink with an outbox
//	world, worker, fleet, link, pause             the real engine and log, and the means to interrupt them
//	recess                                        a pause or a hold of the pipeline
//	check, edit, neutral, replace, loss, budget   laws 1 to 6, with their events
//	longtail                                      laws 1 to 8 with rare checkpoints, and with restores that are killed
//	temporary                                     laws 1 and 6 for a run that saves no state
//	held                                          law 2 for the columns of held rows
//	narrow                                        law 2 for the columns that a join of tables stores
//	shards, sweep, examples                       law 7: its events, a fault at every step of a cut, the examples
//	rewind, rewindcases                           law 8
//	final                                         law 9
//	outside, outsidedb                            law 10
//	iceberg                                       laws 1 to 8 and 10 for that sink, on a catalog in memory
//	whole, wholecases, wholerebuild, wholestop    law 11
//	bank, banktarget                              its database and its target
//	aged, agedfile, ageddraw                      laws 12 to 15: their scenarios and pipelines, and how a seed draws them
//	agedcases                                     histories that once broke them
//	agedinput, agededit                           their events: input and its deletion; edits, rewinds and refusals
//	agedmodel, agedshortfall                      their model, and which results an event may leave incomplete
//	agedcheck, agedquery                          their checks of sinks, and of queries
//	live, livefile, livedraw                      law 16: its events, its pipelines, and how a seed draws them
//	livemodel, livecheck                          its model, and its checks of sinks
//	chain, chainfile, chaindraw                   law 17: its world, its pipelines and cuts, and how a seed draws them
//	chainstep, chaindeploy, chainshrink           its events, a bad deploy and its rewind, and its smaller scenarios
//	chaincases                                    histories that once broke it
//	chainmodel, chaincheck                        its model, and its checks of topics
//	disorder, disorderdraw                        laws 18 and 19: their world and events, and how a seed draws input and history
//	corrected, correcteddraw, correctedmodel      law 18: its checks, its pipelines, and its model
//	refusals                                      law 18 for the pipelines that need a bound
//	correctedlife                                 laws 1 to 8 for corrected windows
//	bound                                         law 19
//	overtaken                                     a worker that starts while another one applies the edit
//	rest                                          shards without input
//	shrink                                        smaller scenarios
package lifecycle
