package nodecmd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/operators/spec"
)

// settingFlags holds node settings given by their Kafka broker config names.
type settingFlags struct {
	given []string
	flags *pflag.FlagSet // all of the command's flags
}

func (s *settingFlags) add(c *cobra.Command) {
	s.flags = c.Flags()
	s.flags.StringArrayVarP(&s.given, "config", "c", nil,
		"Kafka broker config as KEY=VALUE, such as group.max.size=100 (see docs/reference/settings.md); repeatable")
	term.CompleteFlag(c, "config", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		var keys []string
		for _, s := range log.Settings() {
			keys = append(keys, s.Key+"=")
		}
		return keys, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	})
}

// changed reports whether a flag of the command was given.
func (s *settingFlags) changed(flag string) bool { return s.flags != nil && s.flags.Changed(flag) }

// ownFlags maps settings to their equivalent flags.
var ownFlags = map[string]string{
	"auto.create.topics.enable":        "no-auto-create",
	"broker.rack":                      "rack",
	"max.connections":                  "max-connections",
	"max.connections.per.ip":           "max-connections-per-address",
	"max.connections.per.ip.overrides": "max-connections-of",
	"num.partitions":                   "default-partitions",
	"offsets.retention.minutes":        "offsets-retention",
}

// flagOnlySettings maps broker configs that --config rejects to the flags that replace them.
var flagOnlySettings = map[string]string{
	"advertised.listeners":                "--listen 'PROTOCOL://HOST:PORT?advertise=HOST:PORT'",
	"allow.everyone.if.no.acl.found":      "--allow-if-no-acl",
	"authorizer.class.name":               "--authorize",
	"connections.max.reauth.ms":           "--sasl-session",
	"listener.security.protocol.map":      "--listen PROTOCOL://HOST:PORT",
	"controller.listener.names":           "--node-listen",
	"controller.quorum.bootstrap.servers": "--join with the output of millrace cluster invite",
	"controller.quorum.voters":            "--join with the output of millrace cluster invite",
	"inter.broker.listener.name":          "--node-listen",
	"listeners":                           "--listen PROTOCOL://HOST:PORT",
	"log.dir":                             "--data",
	"log.dirs":                            "--data",
	"log.cleaner.io.max.bytes.per.second": "--compaction-rate",
	"log.flush.interval.messages":         "--sync",
	"log.flush.interval.ms":               "--sync",
	"remote.log.storage.system.enable":    "--tier",
	"sasl.enabled.mechanisms":             "--listen 'sasl_ssl://HOST:PORT?mechanisms=A,B'",
	"ssl.client.auth":                     "--listen 'ssl://HOST:PORT?client-cert=require'",
	"ssl.keystore.location":               "--tls-cert and --tls-key",
	"ssl.principal.mapping.rules":         "--principal-rules",
	"ssl.truststore.location":             "--tls-client-ca",
	"super.users":                         "--super-user",
}

// inMilliseconds maps topic defaults in hours or minutes to their millisecond equivalents.
var inMilliseconds = map[string]string{
	"log.retention.hours":   "log.retention.ms",
	"log.retention.minutes": "log.retention.ms",
	"log.roll.hours":        "log.roll.ms",
	"log.roll.jitter.hours": "log.roll.jitter.ms",
}

// apply sets the settings on o. It reports every invalid one with what to write instead.
func (s *settingFlags) apply(o *log.Options) error {
	var errs []error
	seen := map[string]bool{}
	for _, kv := range s.given {
		key, value, ok := strings.Cut(kv, "=")
		key = strings.TrimSpace(key)
		flag, own := ownFlags[key]
		switch {
		case !ok || key == "":
			errs = append(errs, fmt.Errorf("--config %q: write KEY=VALUE", kv))
		case seen[key]:
			errs = append(errs, fmt.Errorf("--config %s is given twice", key))
		case flagOnlySettings[key] != "":
			errs = append(errs, fmt.Errorf("--config %s: use %s", key, flagOnlySettings[key]))
		case inMilliseconds[key] != "":
			errs = append(errs, fmt.Errorf("--config %s: start the node, then millrace config set broker %s=MILLISECONDS", key, inMilliseconds[key]))
		case own && s.changed(flag):
			errs = append(errs, fmt.Errorf("--config %s and --%s are the same setting: use only one", key, flag))
		default:
			errs = append(errs, setting(o, key, value))
		}
		seen[key] = true
	}
	return term.Usage(errors.Join(errs...))
}

func setting(o *log.Options, key, value string) error {
	err := o.Set(key, value)
	if errors.Is(err, log.ErrUnknownSetting) {
		var keys []string
		for _, s := range log.Settings() {
			keys = append(keys, s.Key)
		}
		if near := spec.Nearest(key, slices.Concat(keys, slices.Sorted(maps.Keys(flagOnlySettings)))); near != "" {
			return fmt.Errorf("--config %w; did you mean %s?", err, near)
		}
		return fmt.Errorf("--config %w: see docs/reference/settings.md for a list", err)
	}
	if err != nil {
		return fmt.Errorf("--config %w", err)
	}
	return nil
}
