package postgres

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

var standbyName = regexp.MustCompile(`"[^"]*"|[^\s,()"]+`)

// warnOfStandbyNames warns once if the server can make its commits wait for the source.
func (c *config) warnOfStandbyNames(env connectors.Env, f *facts, application string) {
	if matchesStandby(f.StandbyNames, application) && !c.warnedOfStandby.Swap(true) {
		capture.Warn(env, "with synchronous_standby_names = %s the server can take the pipeline for a synchronous standby, and every commit then waits seconds for it; "+
			"list only the application_name of each real standby in that setting, and reload the server's configuration", pg.Literal(f.StandbyNames))
	}
}

// matchesStandby reports whether a value of synchronous_standby_names includes an application.
func matchesStandby(setting, application string) bool {
	return slices.ContainsFunc(standbyName.FindAllString(setting, -1), func(name string) bool {
		name = strings.Trim(name, `"`)
		return name == "*" || strings.EqualFold(name, application)
	})
}
