package coord

// Loading returns how many partitions are being replayed and how many this node leads.
func (h *Host) Loading() (loading, led int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.led {
		if handle, _ := l.current(); handle == nil {
			loading++
		}
	}
	return loading, len(h.led)
}
