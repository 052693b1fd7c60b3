package plan

// A source can have two records in the splits topic that belong to none of its splits. Earlier releases take them
// for files that are gone.
const (
	// AllSplits has no position. Its watermark is a lower bound for the splits whose records are no newer, so that
	// thousands of finished files follow the others without a record each.
	AllSplits = "(all files)"
	// ForgottenSplits stands for the splits whose records were deleted. Its position is the source's summary of them,
	// and its watermark the highest of theirs. So a replay still finds their gap, and its end.
	ForgottenSplits = "(deleted files)"
)
