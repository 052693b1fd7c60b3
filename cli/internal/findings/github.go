package findings

import (
	"fmt"
	"strings"
)

// The escapes of workflow commands. A raw line break would let a file issue commands of its own.
var (
	commandData     = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A")
	commandProperty = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A", ":", "%3A", ",", "%2C")
)

// GitHub returns a workflow command for each finding, which GitHub Actions shows as an annotation.
func GitHub(all []Finding) string {
	var b strings.Builder
	for _, f := range all {
		fmt.Fprintf(&b, "::%s file=%s,line=%d,col=%d,title=%s::%s\n", f.Severity, commandProperty.Replace(f.path()),
			max(f.Line, 1), max(f.Col, 1), commandProperty.Replace(f.rule()), commandData.Replace(f.text()))
	}
	return b.String()
}
