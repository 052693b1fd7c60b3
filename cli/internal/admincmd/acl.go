package admincmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/logview"
)

type aclCommands struct{ remote *remote.Cluster }

// ACL returns the commands that manage ACLs.
func ACL(t *term.Terminal) *cobra.Command {
	k := aclCommands{remote.New(t)}
	return k.remote.Parent("acl", "Create, list and delete ACLs", k.create(), k.list(), k.delete())
}

// aclFlags describes the ACLs to create, or a filter for list and delete.
type aclFlags struct {
	allow, deny           []string
	allowHosts, denyHosts []string
	operations            []string
	topics, groups, ids   []string
	cluster               bool
	pattern               string
	output                string
}

func (f *aclFlags) flags(c *cobra.Command, r *remote.Cluster, patterns ...string) {
	term.OutputFlag(c, &f.output)
	fl := c.Flags()
	// StringArray, because certificate subjects, groups and transactional ids can contain commas.
	fl.StringArrayVar(&f.allow, "allow", nil, "principal to allow: User:NAME, or User:* for all; repeatable")
	fl.StringArrayVar(&f.deny, "deny", nil, "principal to deny, overriding any allow; repeatable")
	fl.StringSliceVar(&f.allowHosts, "allow-host", nil, "client address that --allow applies to (default: any)")
	fl.StringSliceVar(&f.denyHosts, "deny-host", nil, "client address that --deny applies to (default: any)")
	fl.StringSliceVar(&f.operations, "operation", nil, "read, write, create, delete, alter, describe, alter_configs, describe_configs, idempotent_write, cluster_action or all; repeatable")
	fl.StringSliceVar(&f.topics, "topic", nil, "topics, or * for all; repeatable")
	fl.StringArrayVar(&f.groups, "group", nil, "groups; repeatable")
	fl.StringArrayVar(&f.ids, "transactional-id", nil, "transactional ids; repeatable")
	fl.BoolVar(&f.cluster, "cluster", false, "the cluster itself")
	fl.StringVar(&f.pattern, "pattern", patterns[0], "resource pattern type: "+strings.Join(patterns, ", "))
	term.OneOf(c, "pattern", &f.pattern, patterns...)
	term.CompleteFlag(c, "operation", cobra.FixedCompletions([]string{
		"all", "read", "write", "create", "delete", "alter", "describe", "alter_configs", "describe_configs", "idempotent_write", "cluster_action",
	}, cobra.ShellCompDirectiveNoFileComp))
	term.CompleteFlag(c, "topic", r.CompleteWith(remote.TopicNames))
	term.CompleteFlag(c, "group", r.CompleteWith(groupNames))
}

// builder returns an ACL builder with only the flags that were set.
func (f *aclFlags) builder() (*kadm.ACLBuilder, error) {
	if err := errors.Join(checkPrincipals("--allow", f.allow), checkPrincipals("--deny", f.deny)); err != nil {
		return nil, err
	}
	b := kadm.NewACLs().
		MaybeAllow(f.allow...).MaybeDeny(f.deny...).
		MaybeAllowHosts(f.allowHosts...).MaybeDenyHosts(f.denyHosts...).
		MaybeTopics(f.topics...).MaybeGroups(f.groups...).MaybeTransactionalIDs(f.ids...).MaybeClusters(f.cluster)
	var operations []kmsg.ACLOperation
	for _, name := range f.operations {
		op, err := kmsg.ParseACLOperation(strings.ToLower(name))
		if err != nil || op == kmsg.ACLOperationUnknown {
			return nil, term.Usagef("--operation %q: use read, write, create, delete, alter, describe, alter_configs, describe_configs, idempotent_write, cluster_action or all", name)
		}
		operations = append(operations, op)
	}
	b.MaybeOperations(operations...)
	pattern, err := kmsg.ParseACLResourcePatternType(f.pattern)
	if err != nil {
		return nil, term.Usagef("--pattern %q: %v", f.pattern, err)
	}
	b.ResourcePatternType(pattern).PrefixUserExcept("User:")
	return b, nil
}

// checkPrincipals rejects a miscapitalized "User:" prefix, which would become part of the user name.
func checkPrincipals(flag string, principals []string) error {
	for _, p := range principals {
		kind, name, ok := strings.Cut(p, ":")
		if ok && kind != "User" && strings.EqualFold(kind, "User") {
			return term.Usagef("%s %q: the principal type is case-sensitive; write User:%s", flag, p, name)
		}
	}
	return nil
}

// aclInfo is one ACL.
type aclInfo logview.ACL

func (f *aclFlags) print(c *cobra.Command, acls []aclInfo) error {
	rows := [][]string{{"PERMISSION", "PRINCIPAL", "HOST", "OPERATION", "RESOURCE", "NAME", "PATTERN"}}
	for _, x := range acls {
		rows = append(rows, []string{x.Permission, x.Principal, x.Host, x.Operation, x.Resource, x.Name, x.Pattern})
	}
	return term.PrintList(c.OutOrStdout(), f.output, acls, rows)
}

func (k aclCommands) create() *cobra.Command {
	var f aclFlags
	c := &cobra.Command{
		Use:   "create --allow User:NAME --operation OPERATION --topic TOPIC",
		Short: "Allow or deny operations on topics, groups, transactional ids or the cluster",
		Example: `  millrace acl create --allow User:anna --operation read --topic orders --group billing
  millrace acl create --allow User:shop --operation write --topic shop- --pattern prefixed`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := f.builder()
			if err != nil {
				return err
			}
			switch {
			case len(f.allow)+len(f.deny) == 0:
				return term.Usagef("%s needs --allow or --deny", c.CommandPath())
			case len(f.operations) == 0:
				return term.Usagef("%s needs --operation", c.CommandPath())
			case !b.HasResource():
				return term.Usagef("%s needs --topic, --group, --transactional-id or --cluster", c.CommandPath())
			}
			if err := b.ValidateCreate(); err != nil {
				return term.Usage(err)
			}
			for _, host := range slices.Concat(f.allowHosts, f.denyHosts) {
				if _, err := netip.ParseAddr(host); err != nil && host != "*" {
					c.PrintErrf("warning: the host %q matches no client of Millrace, which resolves no names or ranges; create an ACL for each IP address\n", host)
				}
			}
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error { return f.create(ctx, c, adm, b) })
		},
	}
	f.flags(c, k.remote, "literal", "prefixed")
	return c
}

func (f *aclFlags) create(ctx context.Context, c *cobra.Command, adm *kadm.Client, b *kadm.ACLBuilder) error {
	results, err := adm.CreateACLs(ctx, b)
	if err != nil {
		return err
	}
	created := []aclInfo{}
	var errs []error
	for _, r := range results {
		info := aclInfo{r.Permission.String(), r.Principal, r.Host, r.Operation.String(), r.Type.String(), r.Name, r.Pattern.String()}
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("%s %s %s on %s %s: %w", info.Permission, info.Principal, info.Operation, info.Resource, info.Name, clusterctl.WithMessage(r.Err, r.ErrMessage)))
			continue
		}
		created = append(created, info)
	}
	if len(created) > 0 {
		errs = append(errs, f.print(c, created))
	}
	return errors.Join(errs...)
}

// hasFilter reports whether any filter flag is set.
func (f *aclFlags) hasFilter() bool {
	return len(f.allow)+len(f.deny)+len(f.allowHosts)+len(f.denyHosts)+len(f.operations) > 0 ||
		len(f.topics)+len(f.groups)+len(f.ids) > 0 || f.cluster || f.pattern != "any"
}

// filter returns an ACL filter in which unset flags match everything.
func (f *aclFlags) filter() (*kadm.ACLBuilder, error) {
	b, err := f.builder()
	if err != nil {
		return nil, err
	}
	allows, denies := len(f.allow)+len(f.allowHosts) > 0, len(f.deny)+len(f.denyHosts) > 0
	if allows || !denies {
		b.Allow(f.allow...).AllowHosts(f.allowHosts...) // an empty list matches all
	}
	if denies || !allows {
		b.Deny(f.deny...).DenyHosts(f.denyHosts...)
	}
	b.PrefixUserExcept("User:")
	if len(f.operations) == 0 {
		b.Operations()
	}
	if !b.HasResource() {
		b.AnyResource()
	}
	return b, nil
}

func (k aclCommands) list() *cobra.Command {
	var f aclFlags
	c := &cobra.Command{
		Use:   "list",
		Short: "List ACLs, filtered by the flags",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := f.filter()
			if err != nil {
				return err
			}
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				return f.list(ctx, c, adm, b)
			})
		},
	}
	f.flags(c, k.remote, "any", "match", "literal", "prefixed")
	return c
}

// list prints the matching ACLs without duplicates.
func (f *aclFlags) list(ctx context.Context, c *cobra.Command, adm *kadm.Client, b *kadm.ACLBuilder) error {
	results, err := adm.DescribeACLs(ctx, b)
	if err != nil {
		return err
	}
	acls := []aclInfo{}
	seen := map[aclInfo]bool{}
	var errs []error
	for _, r := range results {
		if r.Err != nil {
			errs = append(errs, clusterctl.WithMessage(r.Err, r.ErrMessage))
		}
		for _, d := range r.Described {
			info := aclInfo{d.Permission.String(), d.Principal, d.Host, d.Operation.String(), d.Type.String(), d.Name, d.Pattern.String()}
			if !seen[info] {
				seen[info] = true
				acls = append(acls, info)
			}
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	return f.print(c, acls)
}

func (k aclCommands) delete() *cobra.Command {
	var f aclFlags
	var all, dryRun bool
	c := &cobra.Command{
		Use:   "delete",
		Short: "Delete the ACLs that the flags match",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := f.filter()
			if err != nil {
				return err
			}
			if !f.hasFilter() && !all {
				return term.Usagef("%s without a filter deletes every ACL: pass --all to confirm", c.CommandPath())
			}
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				if dryRun {
					return f.list(ctx, c, adm, b)
				}
				return f.delete(ctx, c, adm, b)
			})
		},
	}
	f.flags(c, k.remote, "any", "match", "literal", "prefixed")
	c.Flags().BoolVar(&all, "all", false, "delete every ACL if no filter is given")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be deleted")
	return c
}

func (f *aclFlags) delete(ctx context.Context, c *cobra.Command, adm *kadm.Client, b *kadm.ACLBuilder) error {
	results, err := adm.DeleteACLs(ctx, b)
	if err != nil {
		return err
	}
	deleted := []aclInfo{}
	var errs []error
	for _, r := range results {
		if r.Err != nil {
			errs = append(errs, clusterctl.WithMessage(r.Err, r.ErrMessage))
		}
		for _, d := range r.Deleted {
			if d.Err != nil {
				errs = append(errs, clusterctl.WithMessage(d.Err, d.ErrMessage))
				continue
			}
			deleted = append(deleted, aclInfo{d.Permission.String(), d.Principal, d.Host, d.Operation.String(), d.Type.String(), d.Name, d.Pattern.String()})
		}
	}
	if len(deleted) > 0 || len(errs) == 0 {
		errs = append(errs, f.print(c, deleted))
	}
	return errors.Join(errs...)
}
