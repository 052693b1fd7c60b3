package meta

import (
	"cmp"
	"regexp"
	"strconv"
	"time"
)

// The configs of a share group that are not numbers.
const (
	ShareResetKey     = "share.auto.offset.reset"
	ShareIsolationKey = "share.isolation.level"
	ShareRenewKey     = "share.renew.acknowledge.enable"
)

// maxLookback keeps a duration from overflowing. No record is that old.
const maxLookback = 200 * 365 * 24 * time.Hour

// byDuration matches days, hours, minutes and seconds in ISO 8601.
var byDuration = regexp.MustCompile(`^by_duration:(?i:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?)$`)

// Lookback parses a share.auto.offset.reset such as by_duration:PT1H.
func Lookback(value string) (time.Duration, bool) {
	parts := byDuration.FindStringSubmatch(value)
	if parts == nil || cmp.Or(parts[1:]...) == "" {
		return 0, false
	}
	var total float64
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(parts[i+1], 64) // 0 if absent
		total += n * float64(unit)
	}
	return time.Duration(min(total, float64(maxLookback))), true
}
