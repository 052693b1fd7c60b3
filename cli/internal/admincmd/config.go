package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
)

const configResources = `RESOURCE is topic/NAME, group/NAME, broker/ID, or broker for the defaults of all brokers.`

type configCommands struct {
	term   *term.Terminal
	remote *remote.Cluster
}

// Config returns the commands that manage the settings of topics, groups and brokers.
func Config(t *term.Terminal) *cobra.Command {
	k := configCommands{t, remote.New(t)}
	return k.remote.Parent("config", "Show and change the settings of topics, groups and brokers", k.list(), k.set(), k.unset())
}

// resource identifies the topic, group or broker that configs belong to.
type resource struct {
	topic  string
	group  string
	broker []int32 // empty for the cluster-wide defaults
}

func parseResource(s string) (resource, error) {
	kind, name, named := strings.Cut(s, "/")
	switch {
	case kind == "topic" && name != "":
		return resource{topic: name}, nil
	case kind == "group" && name != "":
		return resource{group: name}, nil
	case kind == "broker" && !named:
		return resource{}, nil
	case kind == "broker":
		if id, err := strconv.ParseInt(name, 10, 32); err == nil && id >= 0 {
			return resource{broker: []int32{int32(id)}}, nil
		}
	}
	return resource{}, term.Usagef("%q is not a resource: write topic/NAME, group/NAME, broker/ID or broker", s)
}

// configInfo is one setting.
type configInfo struct {
	Key     string  `json:"key"`
	Value   *string `json:"value"` // nil if it is a secret
	Source  string  `json:"source"`
	Default *string `json:"default,omitempty"`
}

func (k configCommands) list() *cobra.Command {
	var output string
	var changed bool
	c := &cobra.Command{
		Use:     "list RESOURCE [KEY...]",
		Aliases: []string{"get", "describe"},
		Short:   "Show settings and where they come from",
		Long:    "Show settings and where they come from.\n\n" + configResources,
		Args:    term.SomeArgs("a resource, like topic/NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			res, err := parseResource(args[0])
			if err != nil {
				return err
			}
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				infos, err := res.configs(ctx, conn)
				if err != nil {
					return fmt.Errorf("%s: %w", args[0], err)
				}
				keys := args[1:]
				infos = slices.DeleteFunc(infos, func(i configInfo) bool {
					return len(keys) > 0 && !slices.Contains(keys, i.Key) || changed && i.Source == "default"
				})
				for _, k := range keys {
					if !changed && !slices.ContainsFunc(infos, func(i configInfo) bool { return i.Key == k }) {
						return fmt.Errorf("%s has no setting %s", args[0], k)
					}
				}
				rows := [][]string{{"KEY", "VALUE", "SOURCE"}}
				for _, i := range infos {
					value := "(secret)"
					if i.Value != nil {
						value = *i.Value
					}
					rows = append(rows, []string{i.Key, value, i.Source})
				}
				return term.PrintList(c.OutOrStdout(), output, infos, rows)
			})
		},
	}
	c.ValidArgsFunction = k.completeResource()
	term.OutputFlag(c, &output)
	c.Flags().BoolVar(&changed, "changed", false, "omit settings that come from defaults")
	return c
}

func (res resource) configs(ctx context.Context, conn *client.Connection) ([]configInfo, error) {
	var all kadm.ResourceConfigs
	var err error
	switch {
	case res.topic != "":
		all, err = conn.Admin().DescribeTopicConfigs(ctx, res.topic)
	case res.group != "":
		all, err = describeGroupConfigs(ctx, conn, res.group)
	default:
		all, err = conn.Admin().DescribeBrokerConfigs(ctx, res.broker...)
		if err != nil && len(res.broker) == 1 {
			err = unknownBroker(ctx, conn.Admin(), res.broker[0], err)
		}
	}
	if err != nil {
		return nil, err
	}
	infos := []configInfo{}
	for _, r := range all {
		if r.Err != nil {
			return nil, clusterctl.WithMessage(r.Err, r.ErrMessage)
		}
		for _, e := range r.Configs {
			info := configInfo{Key: e.Key, Value: e.Value, Source: sourceName(e.Source)}
			for _, s := range e.Synonyms {
				if s.Source == kmsg.ConfigSourceDefaultConfig {
					info.Default = s.Value
				}
			}
			infos = append(infos, info)
		}
	}
	slices.SortFunc(infos, func(x, y configInfo) int { return strings.Compare(x.Key, y.Key) })
	return infos, nil
}

// unknownBroker replaces err with a clearer error if the broker does not exist.
func unknownBroker(ctx context.Context, adm *kadm.Client, id int32, err error) error {
	brokers, listed := adm.ListBrokers(ctx)
	if listed != nil || slices.Contains(brokers.NodeIDs(), id) {
		return err
	}
	return fmt.Errorf("unknown broker %d, or it is down (see millrace cluster info)", id)
}

// sourceName returns the display name of a config source.
func sourceName(s kmsg.ConfigSource) string {
	switch s {
	case kmsg.ConfigSourceDynamicTopicConfig:
		return "dynamic topic"
	case kmsg.ConfigSourceGroupConfig:
		return "dynamic group"
	case kmsg.ConfigSourceDynamicBrokerConfig:
		return "dynamic broker"
	case kmsg.ConfigSourceDynamicDefaultBrokerConfig:
		return "dynamic default of brokers"
	case kmsg.ConfigSourceStaticBrokerConfig:
		return "start of the broker"
	case kmsg.ConfigSourceDefaultConfig:
		return "default"
	}
	return strings.ToLower(s.String())
}

func (k configCommands) set() *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "set RESOURCE KEY=VALUE...",
		Short: "Change settings",
		Long:  "Change settings.\n\n" + configResources,
		Example: "  millrace config set topic/orders retention.ms=3600000 cleanup.policy=compact,delete\n" +
			"  millrace config set group/shop consumer.session.timeout.ms=60000\n" +
			"  millrace config set group/workers share.auto.offset.reset=latest",
		Args: term.SomeArgs("a resource, like topic/NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			var changes []kadm.AlterConfig
			for _, kv := range args[1:] {
				k, v, ok := strings.Cut(kv, "=")
				if !ok || k == "" {
					return term.Usagef("%q: write KEY=VALUE", kv)
				}
				changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: k, Value: &v})
			}
			return k.alterConfigs(c, args[0], changes, dryRun, "set")
		},
	}
	c.ValidArgsFunction = k.completeResource()
	c.Flags().BoolVar(&dryRun, "dry-run", false, "validate the change without applying it")
	return c
}

func (k configCommands) unset() *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "unset RESOURCE KEY...",
		Short: "Reset settings to their defaults",
		Long:  "Reset settings to their defaults.\n\n" + configResources,
		Args:  term.SomeArgs("a resource, like topic/NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			var changes []kadm.AlterConfig
			for _, k := range args[1:] {
				changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: k})
			}
			return k.alterConfigs(c, args[0], changes, dryRun, "unset")
		},
	}
	c.ValidArgsFunction = k.completeResource()
	c.Flags().BoolVar(&dryRun, "dry-run", false, "validate the change without applying it")
	return c
}

func (k configCommands) alterConfigs(c *cobra.Command, name string, changes []kadm.AlterConfig, dryRun bool, done string) error {
	res, err := parseResource(name)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		return term.Usagef("%s needs at least one setting", c.CommandPath())
	}
	return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
		responses, err := res.alter(ctx, conn, changes, dryRun)
		if err != nil {
			return err
		}
		var errs []error
		for _, resp := range responses {
			if resp.Err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, clusterctl.WithMessage(resp.Err, resp.ErrMessage)))
			}
		}
		if len(errs) > 0 {
			return errors.Join(errs...)
		}
		if dryRun {
			done = "would be " + done
		} else if res.topic != "" && setsOnlyLocalLimit(changes) && isUntiered(ctx, conn.Admin(), res.topic) {
			warnUntiered(k.term, res.topic)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s: %s %s\n", name, term.Plural(len(changes), "setting", "settings"), done)
		return err
	})
}

func (res resource) alter(ctx context.Context, conn *client.Connection, changes []kadm.AlterConfig, dryRun bool) (kadm.AlterConfigsResponses, error) {
	adm := conn.Admin()
	switch {
	case res.group != "":
		return alterGroupConfigs(ctx, conn, res.group, changes, dryRun)
	case res.topic != "" && dryRun:
		return adm.ValidateAlterTopicConfigs(ctx, changes, res.topic)
	case res.topic != "":
		return adm.AlterTopicConfigs(ctx, changes, res.topic)
	case dryRun:
		return adm.ValidateAlterBrokerConfigs(ctx, changes, res.broker...)
	}
	return adm.AlterBrokerConfigs(ctx, changes, res.broker...)
}

// completeResource offers resources for the first argument.
func (k configCommands) completeResource() cobra.CompletionFunc {
	return k.remote.CompleteOne(func(ctx context.Context, adm *kadm.Client) ([]string, error) {
		topics, err := remote.TopicNames(ctx, adm)
		names := []string{"broker"}
		for _, t := range topics {
			names = append(names, "topic/"+t)
		}
		if err != nil {
			return names, err
		}
		groups, err := groupNames(ctx, adm)
		for _, g := range groups {
			names = append(names, "group/"+g)
		}
		return names, err
	})
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// describeGroupConfigs fetches a group's configs, which kadm cannot. The group need not exist.
func describeGroupConfigs(ctx context.Context, conn *client.Connection, group string) (kadm.ResourceConfigs, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}
	resp, err := req.RequestWith(ctx, conn.Cluster())
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, fmt.Errorf("the broker described %d resources instead of one", len(resp.Resources))
	}
	r := resp.Resources[0]
	all := kadm.ResourceConfig{Name: group, Err: kerr.ErrorForCode(r.ErrorCode), ErrMessage: deref(r.ErrorMessage)}
	for _, rc := range r.Configs {
		c := kadm.Config{Key: rc.Name, Value: rc.Value, Source: rc.Source}
		for _, s := range rc.ConfigSynonyms {
			c.Synonyms = append(c.Synonyms, kadm.ConfigSynonym{Key: s.Name, Value: s.Value, Source: s.Source})
		}
		all.Configs = append(all.Configs, c)
	}
	return kadm.ResourceConfigs{all}, nil
}

// alterGroupConfigs changes the configs of a group.
func alterGroupConfigs(ctx context.Context, conn *client.Connection, group string, changes []kadm.AlterConfig, dryRun bool) (kadm.AlterConfigsResponses, error) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	rr := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, ch := range changes {
		rr.Configs = append(rr.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: ch.Name, Op: kmsg.IncrementalAlterConfigOp(ch.Op), Value: ch.Value})
	}
	req.Resources = append(req.Resources, rr)
	resp, err := req.RequestWith(ctx, conn.Cluster())
	if err != nil {
		return nil, err
	}
	var responses kadm.AlterConfigsResponses
	for _, r := range resp.Resources {
		responses = append(responses, kadm.AlterConfigsResponse{Name: r.ResourceName, Err: kerr.ErrorForCode(r.ErrorCode), ErrMessage: deref(r.ErrorMessage)})
	}
	return responses, nil
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
