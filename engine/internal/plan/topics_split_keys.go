package plan

// A source can have two records in the splits topic that belong to none of its splits.
const (
	// AllSplits names a record without a position. Its watermark is a lower bound for all splits whose own records are
	// no newer. So the watermarks of thousands of finished files can rise without a new record for each file.
	AllSplits = "(all files)"
	// ForgottenSplits names a record that stands for the splits whose records were deleted. Its position is the source's
	// summary of those splits, and its watermark is the highest of their watermarks. So a replay still finds the gap
	// that they leave in the input, and where that gap ends.
	ForgottenSplits = "(deleted files)"
)
