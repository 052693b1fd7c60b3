package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/shell"
	"github.com/millrace/millrace/log/client"
)

// requiresACL records the operation and resource type (topic, group or cluster) that a command
// needs on its arguments. A broker's error names at most the resource type; with this record the
// command can print the exact acl create line.
func requiresACL(c *cobra.Command, operation, resource string) {
	c.Annotations = map[string]string{"operation": operation, "resource": resource}
}

// explainDenied adds to an authorization error the command that grants access.
func (r *remote) explainDenied(c *cobra.Command, err error) error {
	denied := false
	for _, code := range []error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed} {
		denied = denied || errors.Is(err, code)
	}
	if !denied {
		return err
	}
	operation, resource := c.Annotations["operation"], c.Annotations["resource"]
	if operation == "" {
		return fmt.Errorf("%w (an administrator can grant access with millrace acl create)", err)
	}
	if at := (*client.BrokerError)(nil); errors.As(err, &at) && strings.HasPrefix(at.Op, "create topic") {
		operation = "create"
	}
	principal := cmp.Or(r.security.principal(), "User:NAME")
	create := "millrace acl create --allow " + shell.Quote(principal) + " --operation " + operation
	names := c.Flags().Args()
	if resource == "cluster" {
		create, names = create+" --cluster", nil
	}
	for _, name := range names {
		if c.Name() == "trim" { // TOPIC:PARTITION,...
			name, _, _ = strings.Cut(name, ":")
		}
		create += " --" + resource + " " + shell.Quote(name)
	}
	return fmt.Errorf("%w; an administrator can grant access with\n  %s", err, create)
}
