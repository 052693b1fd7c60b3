package s3

import (
	"errors"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/s3conf"
	"github.com/millrace/millrace/internal/storage/objectstore"
	"github.com/millrace/millrace/operators/spec"
)

var errURL = errors.New("url must be s3://BUCKET/PATH; a server's address belongs in endpoint, and keys in access_key and secret_key")

// access is how to reach a bucket.
type access struct {
	s3conf.Config
	bucket string
}

// planAccess reads the keys of plan and `url`, and returns what follows the bucket in that.
func planAccess(cfg spec.Config, plan func(spec.Config) (s3conf.Config, error)) (access, string, error) {
	name, key, ok := objectstore.ParseURL(cfg.Get("url").Text)
	if !ok {
		return access{}, "", spec.Errorf(cfg.Get("url").Pos, "range", "%v", errURL)
	}
	config, err := plan(cfg)
	return access{config, name}, key, err
}

func (a access) open(env connectors.Env) *objectstore.Bucket {
	return objectstore.NewBucket(a.bucket, a.Access(env))
}
