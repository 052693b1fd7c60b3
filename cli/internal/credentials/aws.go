package credentials

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/millrace/millrace/internal/storage/objectstore"
)

// AWS returns AWS_MSK_IAM with the keys that commandLine prints in the format of AWS's
// credential_process, or without a command with those in the environment.
func AWS(commandLine string) (sasl.Mechanism, error) {
	if commandLine == "" {
		auth := aws.Auth{AccessKey: os.Getenv("AWS_ACCESS_KEY_ID"), SecretKey: os.Getenv("AWS_SECRET_ACCESS_KEY"), SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
		if auth.AccessKey == "" || auth.SecretKey == "" {
			return nil, errors.New(AWSIAM + " needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --aws-role, or for a profile --credentials-command 'aws configure export-credentials'")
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

// AWSRole returns AWS_MSK_IAM with the keys of the pod's, the container's or the machine's role.
func AWSRole() (sasl.Mechanism, error) {
	role, err := objectstore.Access{Credentials: objectstore.FromRole, Wording: objectstore.Wording{Credentials: "--aws-"}}.Signer()
	if err != nil {
		return nil, err
	}
	return aws.ManagedStreamingIAM(func(ctx context.Context) (aws.Auth, error) {
		keys, err := role.Keys(ctx)
		if err != nil {
			return aws.Auth{}, fmt.Errorf("get the keys of --aws-role: %w", err)
		}
		return aws.Auth{AccessKey: keys.ID, SecretKey: keys.Secret, SessionToken: keys.Token}, nil
	}), nil
}
