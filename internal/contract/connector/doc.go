// Package connector is the contract between the engine and the built-in sources and sinks, beyond the public one in
// package connectors. It includes the records that both sides must agree on: those of an intake topic, provisional
// rows, and the topics of tables.
//
// Its interfaces are optional. The engine finds them by type assertion, so a method with a wrong signature would
// silently turn a feature off. Each implementer therefore asserts its optional interfaces, the public ones too:
//
//	var _ connector.Restarter = (*source)(nil)
//
// # When the engine calls what
//
// On a source:
//
//   - To record where a split begins, or to plan a replay or a rewind: [Beginner] and [Restarter].
//   - Before it lists the splits: [Resumer], [SkippingSource], [SelectingSource].
//   - After it has listed the splits: [Forgetter].
//   - Before it opens a split: [Marker].
//   - When it gives the splits to tasks: [SharingSource]. While those tasks run: [LiveSource].
//   - While the pipeline that writes a topic holds back the watermark: [WatermarkSource].
//   - After a lookup's stream has had rows, also on the reader of a changefeed: [EndFinder].
//   - After it has measured the lag: [TransactionReporter].
//   - To replay dead letters: [RedecodingSource].
//   - When the worker becomes a standby: [StandbySource].
//
// On a reader:
//
//   - After a Read: [ForwardingReader] and [WatermarkReader]. [SplitEnded] interprets the error of a Read.
//   - To show the record of a failed row: [OriginalReader] and [FindingReader].
//   - To judge a jump in event time: [LookaheadReader].
//   - Before it closes the reader to give another split a turn: [PausingReader].
//
// On a sink:
//
//   - Before a pipeline's first epoch: [AppendingSink].
//   - Before the first Write: [LogOpener], [ConcurrentSink] and [WatermarkSink].
//   - Before a Write of forwarded rows: [ForwardingSink].
//
// In the other direction, a connector gets [IntakeReading], [ForwardedTopics], [OtherTargets] and [GapConsent] from
// connectors.Service, and the engine's connectors.LogWriter is a [HeaderWriter] and a [BatchWriter].
package connector
