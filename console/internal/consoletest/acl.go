package consoletest

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SetACL allows or denies a user an operation on a resource, from the test's address only.
func (s *Server) SetACL(permission kmsg.ACLPermissionType, user string, op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
	s.t.Helper()
	req := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "127.0.0.1", Operation: op, PermissionType: permission,
	}}}
	resp, err := req.RequestWith(s.t.Context(), s.Cluster)
	must(s.t, err)
	must(s.t, kerr.ErrorForCode(resp.Results[0].ErrorCode))
}
