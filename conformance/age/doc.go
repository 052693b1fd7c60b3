// Package age runs a server, two workers with five pipelines, and a dashboard through 400 days of compressed time.
// Results must equal a model, and what the processes hold must be level from the second month on. It needs Linux.
//
//	go test -C conformance ./age -age.days 400 -v
//
// The programs are unchanged and their clocks are real, since virtual time has no sockets or child processes, and
// would tick a third of a billion times. Instead:
//
//   - Event time begins 400 days ago, and a day takes at least dayLength.
//   - Each day lowers the input's retention.ms, so that the log keeps the last week.
//   - The times in the configs of compacted topics shrink like the days, down to a few seconds.
//   - Each quarter's certificates have a new authority, and the other side stops trusting the old one.
//
// Times that the program fixes do not shrink, such as the day for which a producer is remembered, or the ten
// minutes for which an outbox keeps its rows. Tests of their own packages must cover them.
//
// The limits suit 400 days. A much longer run reaches them with what has a higher bound, such as the versions of a sink.
package age
