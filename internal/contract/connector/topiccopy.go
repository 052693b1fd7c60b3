package connector

// The name that a sink's template gives to this table is that of the topic with the states of its copies.
const StatesSchema, StatesTable = "millrace", "millrace_tables"

// TopicCopy is the topic sink's own part of the state of a table's copy. The names of its fields are stored.
type TopicCopy struct {
	TopicID string
	// Old is set while a topic's rows are being replaced. It has the end of the old records in each partition.
	Old map[int32]int64 `json:",omitempty"`
	// From and To bound the last complete replacement. A reader that gets as far as To needs no record before From.
	From, To map[int32]int64 `json:",omitempty"`
}
