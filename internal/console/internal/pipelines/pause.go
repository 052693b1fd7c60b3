package pipelines

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// maxReason is in characters. A reason is a line on everybody's first page.
const maxReason = 200

func pause(r *api.Request) (any, error) {
	var body struct {
		Reason string `json:"reason"`
	}
	if r.ContentLength != 0 {
		if err := r.Decode(&body); err != nil {
			return nil, err
		}
	}
	if n := utf8.RuneCountInString(body.Reason); n > maxReason {
		return nil, api.Errorf(http.StatusBadRequest, "the reason has %d characters; shorten it to %d", n, maxReason)
	}
	why := engine.PauseInfo{By: cmp.Or(r.Principal, "the holder of the console's token"), Reason: strings.TrimSpace(body.Reason)}
	return nil, control(r, "pause", func(name string) error { return engine.Pause(r.Context(), r.Cluster, name, why) })
}

func resume(r *api.Request) (any, error) {
	return nil, control(r, "resume", func(name string) error { return engine.Resume(r.Context(), r.Cluster, name) })
}

// control pauses or resumes the pipeline that r names, and explains a refusal.
func control(r *api.Request, verb string, do func(name string) error) error {
	name := r.PathValue("name")
	if !topicname.Valid(name + topicname.StatusSuffix) {
		return unknownPipeline(name)
	}
	if r.Borrowed {
		return api.Errorf(http.StatusForbidden, "the console's token has only the Kafka rights of this process, and to %s a pipeline you need your own: "+
			"log in as a user at a node's console, or run millrace pipeline %s %s", verb, verb, name)
	}
	switch err := do(name); {
	case errors.Is(err, engine.ErrUnknownPipeline):
		return unknownPipeline(name)
	case errors.Is(err, client.ErrNotAuthorized):
		return forbidden(r, "read and write on topic "+name+topicname.StatusSuffix)
	default:
		return err
	}
}
