package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/run/buildinfo"
	"github.com/millrace/millrace/internal/text/calendar"
)

// Release builds set these with -ldflags "-X .../cli.version=v1.2.3". A build by
// go install knows its module's version by itself.
var version, revision string

type versionInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Program  string `json:"program,omitempty"` // the main module, if Millrace is a dependency
	Go       string `json:"go"`
	Platform string `json:"platform"`

	Zones    string `json:"time_zones,omitempty"`     // the release of the IANA database
	ZonesDir string `json:"time_zones_dir,omitempty"` // unless they are built in
}

func buildVersion() versionInfo {
	v := versionInfo{Version: version, Revision: revision, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	v.read(info)
	return v
}

// read fills v from the build info. In a custom binary the revision is that binary's.
func (v *versionInfo) read(info *debug.BuildInfo) {
	b := buildinfo.Of(info)
	v.Version = cmp.Or(v.Version, b.Version)
	v.Revision = cmp.Or(b.Revision, v.Revision)
	v.Program = b.Program
}

func (v versionInfo) String() string {
	text := fmt.Sprintf("millrace %s (%s, %s)", v.Version, v.Go, v.Platform)
	if v.Program != "" {
		text += " in " + v.Program
	}
	if v.Zones != "" {
		text += ", time zones " + v.Zones
	}
	if v.ZonesDir != "" {
		text += " from " + v.ZonesDir
	}
	return text
}

func versionCommand() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			v := buildVersion()
			var err error
			if v.Zones, v.ZonesDir, err = calendar.ZonesVersion(); err != nil {
				return err
			}
			if output == "json" {
				return term.PrintJSON(c.OutOrStdout(), v)
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), v)
			return err
		},
	}
	term.OutputFlag(c, &output)
	return c
}
