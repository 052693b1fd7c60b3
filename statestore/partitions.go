package statestore

// StatePartitions returns the number of state partitions of the pipeline, of which the view owns Partitions.
func (v *View) StatePartitions() int32 {
	if v.task.store == nil {
		return int32(len(v.task.partitions)) // see NewScratch
	}
	return v.task.store.total
}
