package millrace_test

import (
	"fmt"
	"time"

	"github.com/millrace/millrace"
)

const silentDevices = `
pipeline: silent_devices
sources:
  readings: {app: {}, schema: {device: string, celsius: float64, at: timestamp}, event_time: {field: at, out_of_order: 0s, on_silence: advance}}
operators:
  gone: {from: readings, silent: {by: [device], after: 5m, lateness: 10s, expire: 1d}}
sinks:
  alerts: {from: gone, app: {}}
`

func init() {
	type Config struct {
		After time.Duration `doc:"how long a device may be silent"`
	}
	type Reading struct{ Celsius float64 }
	type Seen struct {
		Since   time.Time
		Celsius float64
	}
	millrace.Keyed("silent", func(c Config) millrace.Process[Reading, Seen, Seen] {
		return millrace.Process[Reading, Seen, Seen]{
			Row: func(k *millrace.Key[Seen, Seen], r Reading) error {
				k.State = Seen{k.Time(), r.Celsius}
				k.SetTimer(k.Time().Add(c.After)) // replaces the last one
				return nil
			},
			Timer: func(k *millrace.Key[Seen, Seen]) error {
				k.Emit(k.State)
				k.ClearState()
				return nil
			},
		}
	})
}

func ExampleKeyed() {
	type Row struct {
		Device  string
		Celsius float64
		At      time.Time
	}
	type Alert struct {
		Device  string
		Since   time.Time
		Celsius float64
	}
	at := func(minute int) time.Time { return time.Date(2026, 1, 31, 12, minute, 0, 0, time.UTC) }
	alerts, err := millrace.Try[Alert](silentDevices, Row{"oven", 180, at(0)}, Row{"oven", 210, at(4)}, Row{"oven", 40, at(30)})
	must(err)
	for _, a := range alerts {
		fmt.Println(a.Device, "is silent since", a.Since.Format("15:04"), "at", a.Celsius)
	}
	// Output:
	// oven is silent since 12:04 at 210
	// oven is silent since 12:30 at 40
}
