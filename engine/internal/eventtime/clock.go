package eventtime

// Clock is a reading of the clock that runs while sources are silent.
type Clock struct {
	Time int64 `json:"time"`
	// The clock continues from Time if the sources' highest watermark is between From and To. Otherwise rows have come since.
	From int64 `json:"from"`
	To   int64 `json:"to"`
}
