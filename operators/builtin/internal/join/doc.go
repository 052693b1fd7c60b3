// Package join implements the join operator. One YAML key covers several algorithms, because what a join must store
// depends on its inputs. planJoin chooses among them:
//
//	intervalJoin   two streams, `within` an interval of event time
//	temporalJoin   a stream and a table, as of each row's event time
//	commitJoin     a stream and a table of one changefeed, as of each row's commit
//	lookupJoin     a stream and the current rows of a table
//	appendingJoin  two streams with `regular: true` and `keep: inner`
//	existenceJoin  two tables, or `regular: true`, with `keep: matched` or `keep: unmatched`
//	tablesJoin     any other join of two tables, or with `regular: true`
//	boundedJoin    replaces the last three if the input is bounded and only the final result is needed
//
// The joins whose result is a table collect their input during an epoch, and emit the net changes in FlushEpoch.
// Package table stores the table of a stream-table join. Package rowbuffer stores the stream rows that wait.
//
// # Goroutines
//
// The package starts no goroutine and takes no lock. Each task of the engine has its own operator instance, which owns
// its buffers and the state partitions of that task. The instances share a plan, which they only read.
//
// # Files
//
//	join.go            the YAML keys, the choice of algorithm, the output columns, the plan of an interval join
//	join_*.go          what several algorithms use: `where` and its ranges, numeric types in `on`, bursts, reading state
//	interval*.go       intervalJoin
//	stream_table_*.go  temporalJoin, commitJoin and lookupJoin, and the matcher that they share
//	tables*.go         tablesJoin and existenceJoin
//	regular_*.go       `regular: true`: the plan, IDs for a stream's rows, and appendingJoin
//	bounded*.go        boundedJoin: blocks in state, the hash join, and the hand-over if memory runs out
//	contract.go        the optional interfaces that each operator implements
//
// # Terms
//
// Input 0 is the left input, and input 1 is the right input. A pair is a left row with a right row, and each is the
// other's partner. A side is kept, or outer, if its unmatched rows are emitted. An existence join emits left rows
// instead of pairs. The condition is `where`. A shape is the planned form of a join or of its output columns.
//
// In a many-to-one join of tables, `on` is the key of the single side, and the other table is the many side.
//
// The burst is the extra results of one epoch, beyond one for each input row. When the burst is full, the join
// keeps the rest of its input in state, as a backlog of stream rows or as deferred changes of a table. It returns
// operators.ErrUnfinished, and the engine calls it again after the commit.
//
// The incremental operators are the joins that a boundedJoin replaces. They keep their result current.
//
// # Tests
//
// Most tests are in operators/builtin, in join*_test.go. Package engine tests boundedJoin in whole pipelines, and
// package engine/internal/lifecycle tests joins against a model. The tests here cover only parts of boundedJoin.
package join
