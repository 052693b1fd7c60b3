package coord

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// CloneRequest returns a deep copy of req. The caller reuses a request's buffer, but a core retains
// parts of it (member metadata) and may read it after the caller gives up.
//
// The copy goes through the wire encoding, so it drops fields that its version lacks.
func CloneRequest(req kmsg.Request) (kmsg.Request, error) {
	clone := kmsg.RequestForKey(req.Key())
	clone.SetVersion(req.GetVersion())
	if err := clone.ReadFrom(req.AppendTo(nil)); err != nil {
		return nil, fmt.Errorf("copy request of key %d version %d: %w", req.Key(), req.GetVersion(), err)
	}
	return clone, nil
}
