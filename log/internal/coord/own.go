package coord

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Own returns a deep copy of req. The caller reuses a request's buffer, but a core retains
// parts of it (member metadata) and may read it after the caller gives up.
//
// The copy goes through the wire encoding, so it drops fields that its version lacks.
func Own(req kmsg.Request) (kmsg.Request, error) {
	own := kmsg.RequestForKey(req.Key())
	own.SetVersion(req.GetVersion())
	if err := own.ReadFrom(req.AppendTo(nil)); err != nil {
		return nil, fmt.Errorf("copy request of key %d version %d: %w", req.Key(), req.GetVersion(), err)
	}
	return own, nil
}
