package credentials

import (
	"context"
	"encoding/json"
	"errors"
	"os"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
)

// AWS returns AWS_MSK_IAM with the keys that commandLine prints in the format of AWS's
// credential_process, or without a command with those in the environment.
func AWS(commandLine string) (sasl.Mechanism, error) {
	if commandLine == "" {
		auth := aws.Auth{AccessKey: os.Getenv("AWS_ACCESS_KEY_ID"), SecretKey: os.Getenv("AWS_SECRET_ACCESS_KEY"), SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
		if auth.AccessKey == "" || auth.SecretKey == "" {
			return nil, errors.New(AWSIAM + " needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or, for a role or a profile, --credentials-command 'aws configure export-credentials'")
		}
		return auth.AsManagedStreamingIAMMechanism(), nil
	}
	c := &command{line: commandLine}
	return aws.ManagedStreamingIAM(func(ctx context.Context) (aws.Auth, error) {
		output, err := c.run(ctx)
		if err != nil {
			return aws.Auth{}, err
		}
		var keys struct{ AccessKeyID, SecretAccessKey, SessionToken string }
		if json.Unmarshal(output, &keys) != nil || keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
			return aws.Auth{}, errors.New("--credentials-command must print a JSON object with AccessKeyId and SecretAccessKey")
		}
		return aws.Auth{AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken}, nil
	}), nil
}
