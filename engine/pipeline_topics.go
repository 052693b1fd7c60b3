package engine

import (
	"context"

	"github.com/millrace/millrace/engine/internal/shard"
)

// TopicSurvey lists the missing topics of a pipeline, and warns of ACLs and settings that would stop it or lose its rows.
type TopicSurvey = shard.Survey

// SurveyTopics compares all topics that a pipeline can come to use with the log, and changes nothing there. It requires
// only Graph and Cluster. copies are the topics of the tables that its databases have now.
func SurveyTopics(ctx context.Context, o Options, copies ...string) (TopicSurvey, error) {
	o.setDefaults()
	return o.newPipeline().shard.Survey(ctx, copies)
}
