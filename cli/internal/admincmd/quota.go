package admincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
)

type quotaCommands struct{ remote *remote.Cluster }

// Quota returns the commands that manage quotas.
func Quota(t *term.Terminal) *cobra.Command {
	k := quotaCommands{remote.New(t)}
	return k.remote.Parent("quota", "Manage quotas for users, client ids and addresses", k.list(), k.set(), k.unset())
}

const quotaEntities = `ENTITY is user/NAME, client-id/NAME, ip/ADDRESS, or user/NAME,client-id/NAME for one user's
client. Without a name, user, client-id or ip selects the default for that entity type.`

// parseEntity parses an ENTITY argument.
func parseEntity(s string) (kadm.ClientQuotaEntity, error) {
	var e kadm.ClientQuotaEntity
	for part := range strings.SplitSeq(s, ",") {
		kind, name, named := strings.Cut(part, "/")
		known := slices.Contains([]string{"user", "client-id", "ip"}, kind)
		if last := len(e) - 1; !known && last >= 0 && e[last].Name != nil {
			*e[last].Name += "," + part // certificate subjects contain commas
			continue
		}
		if !known || named && name == "" {
			return nil, term.Usagef("%q is not an entity: write user/NAME, client-id/NAME, ip/ADDRESS, or user,client-id,ip alone for a default", s)
		}
		c := kadm.ClientQuotaEntityComponent{Type: kind}
		if named {
			c.Name = &name
		}
		e = append(e, c)
	}
	return e, nil
}

// quotaInfo holds the quotas of one entity.
type quotaInfo struct {
	Entity map[string]*string `json:"entity"` // a null name is the type's default entity
	Quotas map[string]float64 `json:"quotas"`
}

func (k quotaCommands) list() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "list",
		Short: "List quotas",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				described, err := adm.DescribeClientQuotas(ctx, false, nil)
				if err != nil {
					return err
				}
				infos := []quotaInfo{}
				rows := [][]string{{"ENTITY", "QUOTA", "VALUE"}}
				for _, d := range described {
					info := quotaInfo{map[string]*string{}, map[string]float64{}}
					for _, e := range d.Entity {
						info.Entity[e.Type] = e.Name
					}
					for _, v := range d.Values {
						info.Quotas[v.Key] = v.Value
						rows = append(rows, []string{entityText(d.Entity), v.Key, strconv.FormatFloat(v.Value, 'f', -1, 64)})
					}
					infos = append(infos, info)
				}
				slices.SortFunc(rows[1:], func(x, y []string) int { return strings.Compare(x[0]+x[1], y[0]+y[1]) })
				return term.PrintList(c.OutOrStdout(), output, infos, rows)
			})
		},
	}
	term.OutputFlag(c, &output)
	return c
}

// entityText formats an entity: user anna, client-id (default).
func entityText(e kadm.ClientQuotaEntity) string {
	var parts []string
	for _, x := range e {
		name := "(default)"
		if x.Name != nil {
			name = *x.Name
		}
		parts = append(parts, x.Type+" "+name)
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

const quotaKeys = `Quotas for users and client ids:
  producer_byte_rate        bytes produced per second
  consumer_byte_rate        bytes fetched per second
  request_percentage        percent of one CPU spent on requests
  controller_mutation_rate  partitions created or deleted per second
Quotas for addresses:
  connection_creation_rate  new connections per second`

func (k quotaCommands) set() *cobra.Command {
	return &cobra.Command{
		Use:     "set ENTITY QUOTA=VALUE...",
		Short:   "Set quotas for a user, client id or address",
		Long:    "Set quotas for a user, client id or address.\n\n" + quotaEntities + "\n\n" + quotaKeys,
		Example: "  millrace quota set user/anna producer_byte_rate=1048576",
		Args:    term.SomeArgs("an entity, like user/NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			var ops []kadm.AlterClientQuotaOp
			for _, kv := range args[1:] {
				k, v, _ := strings.Cut(kv, "=")
				value, err := strconv.ParseFloat(v, 64)
				if err != nil {
					return term.Usagef("%q: write QUOTA=NUMBER", kv)
				}
				ops = append(ops, kadm.AlterClientQuotaOp{Key: k, Value: value})
			}
			return k.alterQuotas(c, args[0], ops, "set")
		},
	}
}

func (k quotaCommands) unset() *cobra.Command {
	return &cobra.Command{
		Use:   "unset ENTITY QUOTA...",
		Short: "Remove quotas of a user, client id or address",
		Long:  "Remove quotas of a user, client id or address.\n\n" + quotaEntities + "\n\n" + quotaKeys,
		Args:  term.SomeArgs("an entity, like user/NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			var ops []kadm.AlterClientQuotaOp
			for _, k := range args[1:] {
				ops = append(ops, kadm.AlterClientQuotaOp{Key: k, Remove: true})
			}
			return k.alterQuotas(c, args[0], ops, "removed")
		},
	}
}

func (k quotaCommands) alterQuotas(c *cobra.Command, name string, ops []kadm.AlterClientQuotaOp, done string) error {
	entity, err := parseEntity(name)
	if err != nil {
		return err
	}
	if len(ops) == 0 {
		return term.Usagef("%s needs at least one quota", c.CommandPath())
	}
	return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
		altered, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: ops}})
		if err != nil {
			return err
		}
		var errs []error
		for _, x := range altered {
			if x.Err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", entityText(entity), clusterctl.WithMessage(x.Err, x.ErrMessage)))
			}
		}
		if len(errs) == 0 {
			fmt.Fprintf(c.OutOrStdout(), "%s: %s %s\n", entityText(entity), term.Plural(len(ops), "quota", "quotas"), done)
		}
		return errors.Join(errs...)
	})
}
