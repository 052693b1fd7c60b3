package logview

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const describeCluster = "DESCRIBE on the cluster"

var scramMechanisms = map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}

// User is a user with a password.
type User struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

// ACL is an access rule, in Kafka's words.
type ACL struct {
	Permission string `json:"permission"`
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
}

// Users lists the SCRAM users, in order of name.
func (v *View) Users(ctx context.Context) ([]User, error) {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, v.anyNode())
	if err != nil {
		return nil, fmt.Errorf("list users: %w", err)
	}
	users := []User{}
	for _, r := range resp.Results {
		u := User{r.User, []string{}}
		for _, c := range r.CredentialInfos {
			u.Mechanisms = append(u.Mechanisms, cmp.Or(scramMechanisms[c.Mechanism], "UNKNOWN"))
		}
		slices.Sort(u.Mechanisms)
		users = append(users, u)
	}
	slices.SortFunc(users, func(a, b User) int { return cmp.Compare(a.User, b.User) })
	return users, codeError(resp.ErrorCode, describeCluster)
}

// ACLs lists all ACLs by principal and resource. enforced is false if authorization is off.
func (v *View) ACLs(ctx context.Context) (acls []ACL, enforced bool, err error) {
	req := &kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil {
		return nil, false, fmt.Errorf("list ACLs: %w", err)
	}
	acls = []ACL{}
	if resp.ErrorCode == kerr.SecurityDisabled.Code {
		return acls, false, nil
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			acls = append(acls, ACL{a.PermissionType.String(), a.Principal, a.Host, a.Operation.String(),
				r.ResourceType.String(), r.ResourceName, r.ResourcePatternType.String()})
		}
	}
	slices.SortStableFunc(acls, func(a, b ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Operation, b.Operation))
	})
	return acls, true, codeError(resp.ErrorCode, describeCluster)
}
