package wait

import "time"

// ToTick returns the time until the next tick of an interval, which is at most the interval. That must be positive.
//
// Waking a sleeping thread costs more than most periodic work. All waits of the process that end on ticks share
// their wake-ups, which is what keeps many idle pipelines cheap.
func ToTick(interval time.Duration) time.Duration {
	return interval - time.Duration(uint64(time.Now().UnixNano())%uint64(interval))
}
