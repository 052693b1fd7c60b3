package protobuf

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
)

// within puts a name in front of the error's path, such as items[2].sku. It returns err itself if name is "" or err is nil.
func within(name string, err error) error {
	inner, ok := err.(*diagnosis.BadValue)
	switch {
	case name == "" || err == nil:
		return err
	case !ok:
		return &diagnosis.BadValue{Column: name, Cause: err}
	case strings.HasPrefix(inner.Column, "["):
		return &diagnosis.BadValue{Column: name + inner.Column, Cause: inner.Cause}
	}
	return &diagnosis.BadValue{Column: name + "." + inner.Column, Cause: inner.Cause}
}

func withinElement(index int, err error) error { return within(fmt.Sprintf("[%d]", index), err) }
