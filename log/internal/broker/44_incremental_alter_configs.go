package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// IncrementalAlterConfigs (key 44) sets, deletes, appends to or subtracts from configs of
// topics, groups and brokers (KIP-339).
func init() {
	register(spec{
		key:    44,
		levels: []levelRange{{level: 1, min: 0, max: 1}},
		changes: []change{
			{0, "changes of configs"},
			{1, "flexible"},
		},
		deviations: []string{"Broker configs that are topic defaults can be changed (`log.retention.ms` and the like), for all nodes at once, and so can `backup.interval.ms` and `backup.retention.ms`. The rates of replication throttles (`leader.replication.throttled.rate` and the like) can also be set for one node. All others are static and rejected with INVALID_REQUEST.",
			"Groups have [these configs](../reference/settings.md#consumer-groups). Others, such as `errors.deadletterqueue.*` and those of streams groups, are refused with INVALID_CONFIG.",
		},
	}, incrementalAlterConfigs)
}

func incrementalAlterConfigs(ctx context.Context, c *call, req *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	alters := make([]alterResource, len(req.Resources))
	for i, rr := range req.Resources {
		alters[i] = alterResource{kind: rr.ResourceType, name: rr.ResourceName}
		for _, cfg := range rr.Configs {
			ch := meta.ConfigChange{Op: meta.ConfigOp(cfg.Op), Key: cfg.Name}
			if cfg.Value != nil {
				ch.Value = *cfg.Value
			} else if ch.Op != meta.ConfigDelete {
				alters[i].nullValue = cfg.Name
			}
			alters[i].changes = append(alters[i].changes, ch)
		}
	}
	applyConfigChanges(ctx, c, alters, req.ValidateOnly)

	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{}
	for _, a := range alters {
		r := kmsg.NewIncrementalAlterConfigsResponseResource()
		r.ResourceType, r.ResourceName = a.kind, a.name
		r.ErrorCode, r.ErrorMessage = errorCode(a.err)
		resp.Resources = append(resp.Resources, r)
	}
	return resp, nil
}

// alterResource holds the config changes of one resource and their result.
type alterResource struct {
	kind      kmsg.ConfigResourceType
	name      string
	replace   bool // reset unlisted configs to their defaults
	changes   []meta.ConfigChange
	nullValue string // a config that would be set to null
	err       error
}

// alterConfigsMillis is how long a request waits until its changes have an effect.
const alterConfigsMillis = 10_000

// applyConfigChanges applies the changes and sets each resource's err.
func applyConfigChanges(ctx context.Context, c *call, alters []alterResource, validateOnly bool) {
	count := map[configResource]int{}
	for _, a := range alters {
		count[configResource{a.kind, a.name}]++
	}
	change := meta.AlterConfigs{ValidateOnly: validateOnly}
	var pending, groups []*alterResource
	for i := range alters {
		a := &alters[i]
		if count[configResource{a.kind, a.name}] > 1 {
			a.err = meta.Errorf(kerr.InvalidRequest, "the resource is named more than once")
			continue
		}
		if reason := a.validate(); reason != "" {
			a.err = meta.Errorf(kerr.InvalidRequest, "%s", reason)
			continue
		}
		if code := c.authorizeConfigs(acl.AlterConfigs, a.kind, a.name); code != nil {
			a.err = meta.Errorf(code, "not authorized to alter these configs")
			continue
		}
		switch {
		case a.kind == kmsg.ConfigResourceTypeBroker:
			a.err = alterBroker(ctx, c, a, validateOnly)
		case a.kind == kmsg.ConfigResourceTypeGroupConfig:
			groups = append(groups, a)
		case a.kind != kmsg.ConfigResourceTypeTopic:
			a.err = meta.Errorf(kerr.InvalidRequest, "only the configs of topics, brokers and groups can be changed")
		case slices.ContainsFunc(a.changes, func(ch meta.ConfigChange) bool { return c.deniedConfig(ch.Key) }):
			a.err = errMayNotImport
		default:
			change.Topics = append(change.Topics, meta.ConfigChanges{
				Topic: meta.TopicRef{Name: a.name}, Replace: a.replace, Changes: a.changes,
			})
			pending = append(pending, a)
		}
	}
	alterGroups(ctx, c, groups, validateOnly)
	ctx, cancel := withTimeout(ctx, alterConfigsMillis)
	defer cancel()
	defer c.waitApplied(ctx)
	if len(pending) == 0 {
		return
	}
	results, err := c.opts.Meta.AlterConfigs(ctx, change)
	for i, a := range pending {
		a.err = err
		if err == nil {
			a.err = results[i].Err
		}
	}
}

// validate describes a duplicate or null config, or returns "".
func (a *alterResource) validate() string {
	named := map[string]bool{}
	for _, ch := range a.changes {
		if named[ch.Key] {
			return "config " + ch.Key + " is changed twice"
		}
		named[ch.Key] = true
	}
	if a.nullValue != "" {
		return "config " + a.nullValue + " cannot be null"
	}
	return ""
}
