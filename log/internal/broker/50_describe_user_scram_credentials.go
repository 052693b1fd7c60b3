package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sasl"
)

// DescribeUserScramCredentials (key 50) lists users and mechanisms, never keys (KIP-554).
func init() {
	register(spec{
		key:     50,
		levels:  []levelRange{{level: 1, min: 0, max: 0}},
		changes: []change{{0, "mechanisms and iterations of some users or all; flexible"}},
	}, describeUserScramCredentials)
}

func describeUserScramCredentials(_ context.Context, c *call, req *kmsg.DescribeUserSCRAMCredentialsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	resp.Results = []kmsg.DescribeUserSCRAMCredentialsResponseResult{}
	if !c.allowedOnCluster(acl.Describe) {
		resp.ErrorCode, resp.ErrorMessage = kerr.ClusterAuthorizationFailed.Code, new("not authorized to DESCRIBE the cluster")
		return resp, nil
	}
	im := c.image()
	if len(req.Users) == 0 {
		for credential := range im.ScramCredentials() { // ordered by user
			if n := len(resp.Results); n == 0 || resp.Results[n-1].User != credential.User {
				resp.Results = append(resp.Results, describeUser(im, credential.User, 1))
			}
		}
		return resp, nil
	}
	times := map[string]int{}
	for _, u := range req.Users {
		times[u.Name]++
	}
	for _, u := range req.Users {
		if n := times[u.Name]; n > 0 {
			times[u.Name] = 0
			resp.Results = append(resp.Results, describeUser(im, u.Name, n))
		}
	}
	return resp, nil
}

// describeUser returns the result for a user; named is how often the request lists it.
func describeUser(im *meta.Image, user string, named int) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	r.User, r.CredentialInfos = user, []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{}
	switch {
	case named > 1:
		r.ErrorCode, r.ErrorMessage = kerr.DuplicateResource.Code, new("the user is listed twice")
	case !im.HasUser(user):
		r.ErrorCode, r.ErrorMessage = kerr.ResourceNotFound.Code, new("unknown user")
	default:
		for _, m := range []sasl.Mechanism{sasl.ScramSHA256, sasl.ScramSHA512} {
			if credential := im.ScramCredential(user, m); credential != nil {
				info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
				info.Mechanism, info.Iterations = int8(m), int32(credential.Iterations)
				r.CredentialInfos = append(r.CredentialInfos, info)
			}
		}
	}
	return r
}
