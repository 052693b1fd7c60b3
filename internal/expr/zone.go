package expr

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// localBind builds the kernel of a function of local time. named is true if the call has a
// zone argument, which is not in consts.
type localBind func(consts []value, zone *time.Location, named bool) (kernel, *argError)

// zoned adds to each overload the one with a zone as last argument.
func zoned(overloads ...overload) []overload {
	for _, o := range overloads {
		o.params = append(slices.Clone(o.params), fixed(zoneParam, kString))
		overloads = append(overloads, o)
	}
	return overloads
}

const zoneParam = "zone"

// zoneOf returns the zone of a call, and whether the call names it.
func (c *checker) zoneOf(o *overload, args []node) (zone *time.Location, named bool, fault *Error) {
	last := len(args) - 1
	if o.params[last].name == zoneParam {
		name, _ := constOf(args[last])
		zone, err := calendar.Zone(name.s)
		if unknown := (*spec.Error)(nil); errors.As(err, &unknown) {
			return nil, true, c.errorf(args[last].info(), unknown.Rule, unknown.Hint, "%s", unknown.Msg)
		} else if err != nil {
			return nil, true, c.errorf(args[last].info(), "bad-argument", "", "%s", err)
		}
		return zone, true, nil
	}
	if zone = c.opts.Zone; zone == nil {
		zone = time.UTC
	}
	if zone != time.UTC && !(o.converts() && !isLocalTime(args[0])) {
		c.zone = zone.String()
	}
	return zone, false, nil
}

// zoneByRow returns the kernel of a call whose last operand is the zone. It binds the function once for
// each zone that occurs, so the zones of the database bound its memory.
func zoneByRow(local localBind, consts []value) (kernel, *argError) {
	if _, fault := local(consts, time.UTC, true); fault != nil {
		return nil, fault
	}
	return perEval(func(*Eval) kernel {
		bound := map[string]kernel{}
		return fnValues(func(e *Eval, args []value) (value, error) {
			name, args := args[len(args)-1].s, args[:len(args)-1]
			k := bound[name]
			if k == nil {
				zone, err := calendar.Zone(clip(name, 60))
				if err != nil {
					return nullValue, fmt.Errorf("unknown time zone %q", clip(name, 60))
				}
				var fault *argError
				if k, fault = local(consts, zone, true); fault != nil {
					return nullValue, errors.New(fault.msg)
				}
				bound[strings.Clone(name)] = k
			}
			return k.row(e, args)
		})
	}), nil
}

// converts reports whether o is timestamp(text). Its releases read no local times, so the layouts of
// their state name no zone, and that state must keep opening.
func (o *overload) converts() bool {
	return len(o.params) == 1 && o.result.kind == kTime && o.params[0].kind != kDate
}

// isLocalTime reports whether n is a constant time without an offset.
func isLocalTime(n node) bool {
	text, _ := constOf(n)
	_, local, _ := textToTime(text.s)
	return local
}

// withClock returns a kernel that has its own clock in each Eval.
func withClock(zone *time.Location, make func(*calendar.Clock) kernel) kernel {
	return perEval(func(*Eval) kernel {
		clock := calendar.NewClock(zone)
		return make(&clock)
	})
}

// readClock binds a function of local wall-clock time.
func readClock(f func(wall int64) (int64, error)) localBind {
	return func(_ []value, zone *time.Location, _ bool) (kernel, *argError) {
		if zone == time.UTC {
			return fn1[int64, int64](f), nil
		}
		return withClock(zone, func(clock *calendar.Clock) kernel {
			return fn1[int64, int64](func(t int64) (int64, error) { return f(clock.Read(t)) })
		}), nil
	}
}
