package ledger

// HoldBack reports whether rows are provisional, and if so counts them. The caller then drops the rows instead of calling
// Filter. This is for rows that each build on the previous row, as a table's changes do: the next run continues from
// committed state, and could not know which changes the sink has received.
func (s *Stream) HoldBack(rows int) bool {
	if s.book.endFlush == 0 {
		return false
	}
	s.held.Add(int64(rows))
	return true
}

// Held returns how many rows HoldBack has counted.
func (s *Stream) Held() int64 { return s.held.Load() }
