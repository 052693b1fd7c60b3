package pipelines

import (
	"context"
	"errors"
	"net/http"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// outputs serves a pipeline's topic sinks and charts. It reads the log even for a local pipeline, so that all
// consoles show the same, and it is what a query will find.
func (s *Resource) outputs(r *api.Request) (any, error) { return s.readOutputs(r.Context(), r) }

func (s *Resource) readOutputs(ctx context.Context, r *api.Request) (*outputs.Outputs, error) {
	name := r.PathValue("name")
	o, err := outputs.Read(ctx, r.Cluster, name)
	switch {
	case errors.Is(err, client.ErrUnknownTopic) && s.local(r) == nil:
		return nil, api.Codef(http.StatusNotFound, "unknown_pipeline", "%s", err)
	case errors.Is(err, outputs.ErrNone):
		return outputs.None(name), nil
	case errors.Is(err, outputs.ErrInvalid):
		return nil, api.Codef(http.StatusUnprocessableEntity, "invalid_outputs", "%s", err)
	case errors.Is(err, client.ErrNotAuthorized):
		return nil, forbidden(r, "read on topic "+name+topicname.StatusSuffix)
	}
	return o, err
}
