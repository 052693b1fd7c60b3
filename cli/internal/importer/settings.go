package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/text/shell"
)

// copySettings adds the source's group configs, quotas and ACLs to the target, and notifies of those that cannot
// move. If dry, it only counts and notifies.
func (im *Importer) copySettings(ctx context.Context, groups []*group, dry bool) (moved Moved, err error) {
	moved.Groups = len(groups)
	if im.FromDrill() {
		return moved, nil
	}
	if err := im.copyGroupConfigs(ctx, groups, dry); err != nil {
		return moved, err
	}
	if moved.Quotas, err = im.copyQuotas(ctx, dry); err != nil {
		return moved, err
	}
	if moved.Users, err = im.missingUsers(ctx); err != nil {
		return moved, err
	}
	moved.ACLs, err = im.copyACLs(ctx, dry) // last, since they can restrict this user
	return moved, err
}

// leaveOut notifies of a permanent error, and returns a transient one. Managed clusters refuse many of these requests.
func (im *Importer) leaveOut(what string, err error) error {
	if err == nil || transient(err) {
		return err
	}
	im.notify("left out: %s (%v)", what, err)
	return nil
}

// copyGroupConfigs copies the groups' overrides, and a share group's differing defaults. The target's overrides stay.
func (im *Importer) copyGroupConfigs(ctx context.Context, groups []*group, dry bool) error {
	const kind = kmsg.ConfigResourceTypeGroupConfig
	isShare, err := im.configuredGroups(ctx, groups)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(isShare))
	source, err := im.source.describeConfigs(ctx, kind, names)
	if err != nil {
		return im.leaveOut("the configs of groups", err)
	}
	target, err := im.target.describeConfigs(ctx, kind, names)
	if err != nil {
		return err
	}
	for _, name := range names {
		from, to := source[name], target[name]
		maps.DeleteFunc(from, func(key string, c config) bool {
			return !c.overrides() && !(isShare[name] && strings.HasPrefix(key, "share."))
		})
		im.notifyUnknown("group "+name, from, to)
		keys := slices.DeleteFunc(from.missingFrom(to), func(key string) bool { return to[key].overrides() })
		if im.alterConfigs(ctx, kind, name, dry, from.set(keys...)...) == nil {
			continue
		}
		for _, key := range keys { // one value beyond the target's limits must not cost the others
			if err := im.leaveOut(key+" of group "+name, im.alterConfigs(ctx, kind, name, dry, from.set(key)...)); err != nil {
				return err
			}
		}
	}
	return nil
}

// configuredGroups returns the groups whose configs move, and whether each is a share group. An import of all topics
// includes groups that have only configs so far.
func (im *Importer) configuredGroups(ctx context.Context, groups []*group) (map[string]bool, error) {
	const kind = int8(kmsg.ConfigResourceTypeGroupConfig)
	isShare := map[string]bool{}
	resp, err := (&kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{kind}}).RequestWith(ctx, im.source)
	if errors.Is(err, client.ErrUnsupported) { // such brokers have no group configs
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, r := range resp.ConfigResources {
		if r.Type == kind && len(im.opts.Topics) == 0 {
			isShare[r.Name] = false
		}
	}
	for _, g := range groups {
		isShare[g.name] = g.share
	}
	return isShare, nil
}

// copyQuotas returns how many quotas it adds. Those that the target has keep their values.
func (im *Importer) copyQuotas(ctx context.Context, dry bool) (added int, err error) {
	source, err := im.source.quotas(ctx)
	if err != nil || len(source) == 0 {
		return 0, im.leaveOut("quotas", err)
	}
	target, err := im.target.quotas(ctx)
	if err != nil {
		return 0, err
	}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if _, has := target[name]; has {
			continue
		}
		req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{source[name]}, ValidateOnly: dry}
		resp, err := req.RequestWith(ctx, im.target)
		if err != nil {
			return 0, err
		}
		err = im.target.failure(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage, "set it")
		if err == nil {
			added++
		}
		if err := im.leaveOut("the quota "+name, err); err != nil {
			return 0, err
		}
	}
	return added, nil
}

// quotas returns the change that sets each quota, by a description of its key and entity.
func (s *side) quotas(ctx context.Context) (map[string]kmsg.AlterClientQuotasRequestEntry, error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	all := map[string]kmsg.AlterClientQuotasRequestEntry{}
	for _, e := range resp.Entries {
		var change kmsg.AlterClientQuotasRequestEntry
		var parts []string
		for _, part := range e.Entity {
			change.Entity = append(change.Entity, kmsg.AlterClientQuotasRequestEntryEntity(part))
			parts = append(parts, part.Type+"="+*cmp.Or(part.Name, new("<default>")))
		}
		slices.Sort(parts)
		for _, v := range e.Values {
			change.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: v.Key, Value: v.Value}}
			all[v.Key+" of "+strings.Join(parts, ",")] = change
		}
	}
	return all, s.failure(resp.ErrorCode, resp.ErrorMessage, "list quotas")
}

// copyACLs returns how many ACLs it adds. It skips those that name a topic which is not selected.
func (im *Importer) copyACLs(ctx context.Context, dry bool) (int, error) {
	source, err := im.source.acls(ctx)
	if errors.Is(err, kerr.SecurityDisabled) {
		return 0, nil
	}
	if err != nil || len(source) == 0 {
		return 0, im.leaveOut("ACLs", err)
	}
	target, err := im.target.acls(ctx)
	if errors.Is(err, kerr.SecurityDisabled) {
		im.notify("left out: the source's ACLs, since the target lets every client do everything; to keep them, start its nodes with --authorize before the cut-over")
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	req := kmsg.NewPtrCreateACLsRequest()
	var names []string
	for name, a := range source {
		oneTopic := a.ResourceType == kmsg.ACLResourceTypeTopic && a.ResourcePatternType == kmsg.ACLResourcePatternTypeLiteral && a.ResourceName != "*"
		if _, has := target[name]; !has && (!oneTopic || im.selects(a.ResourceName)) {
			req.Creations, names = append(req.Creations, a), append(names, name)
		}
	}
	if dry || len(names) == 0 {
		return len(names), nil
	}
	resp, err := req.RequestWith(ctx, im.target)
	if err != nil {
		return 0, err
	}
	for i, r := range resp.Results {
		err = cmp.Or(err, im.target.failure(r.ErrorCode, r.ErrorMessage, "create the ACL %s", names[i]))
	}
	return len(names), err
}

// acls returns the change that creates each ACL, by its description.
func (s *side) acls(ctx context.Context) (map[string]kmsg.CreateACLsRequestCreation, error) {
	req := &kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	all := map[string]kmsg.CreateACLsRequestCreation{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			name := fmt.Sprintf("%v %q from %q to %v %v %v %q", a.PermissionType, a.Principal, a.Host, a.Operation, r.ResourcePatternType, r.ResourceType, r.ResourceName)
			all[name] = kmsg.CreateACLsRequestCreation{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.ResourcePatternType,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType}
		}
	}
	return all, s.failure(resp.ErrorCode, resp.ErrorMessage, "list ACLs")
}

// missingUsers returns the SCRAM users that only the source has.
func (im *Importer) missingUsers(ctx context.Context) ([]string, error) {
	source, err := im.source.users(ctx)
	if err != nil || len(source) == 0 {
		return nil, im.leaveOut("the list of users", err)
	}
	target, err := im.target.users(ctx)
	if err != nil {
		return nil, err
	}
	missing := slices.DeleteFunc(source, func(name string) bool { return slices.Contains(target, name) })
	for _, name := range missing {
		im.notify("left out: user %s, since no request reveals a password; at the target, run: millrace user create %s --new-password-file FILE", name, shell.Quote(name))
	}
	return missing, nil
}

func (s *side) users(ctx context.Context) (names []string, err error) {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		names = append(names, r.User)
	}
	slices.Sort(names)
	return names, s.failure(resp.ErrorCode, resp.ErrorMessage, "list users")
}
