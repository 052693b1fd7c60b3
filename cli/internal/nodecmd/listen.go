package nodecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/log"
)

// listenFlags configures a node's listeners.
type listenFlags struct {
	listen         []string
	advertise      string
	pair           remote.KeyPair
	clientCA       string
	principalRules string
	session        time.Duration
}

func (l *listenFlags) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVar(&l.listen, "listen", []string{remote.DefaultListen},
		"where Kafka clients connect: [PROTOCOL://]HOST:PORT[?SETTING=VALUE&...] with PROTOCOL one of plaintext, ssl, "+
			"sasl_plaintext, sasl_ssl, and settings advertise=HOST:PORT, client-cert=none, request or require, "+
			"mechanisms=A,B and name=NAME; repeatable; none to disable")
	f.StringVar(&l.advertise, "advertise", "", "host:port advertised to clients, with a single --listen (default: the address they connected to)")
	shownTo := "clients of TLS listeners"
	if f.Lookup("brokers") != nil {
		shownTo += ", or to --brokers"
	}
	l.pair.AddFlags(c, shownTo)
	f.StringVar(&l.clientCA, "tls-client-ca", "", "PEM file with the CAs for client certificates; ssl listeners then require one")
	f.StringVar(&l.principalRules, "principal-rules", "", "rules that map a client certificate to a user, like Kafka's ssl.principal.mapping.rules (default: the full subject)")
	term.DurationVar(f, &l.session, "sasl-session", 0, "time after which a client must re-authenticate (default: never)")
}

// options returns the listeners, or nil for --listen none. It reports all errors at once.
func (l *listenFlags) options() ([]log.ListenerOptions, error) {
	if slices.Equal(l.listen, []string{"none"}) {
		return nil, nil
	}
	var all []log.ListenerOptions
	var errs []error
	for _, text := range l.listen {
		o, err := l.parse(text)
		if err == nil {
			err = o.Validate()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("--listen %q: %w", text, err))
			continue
		}
		all = append(all, o)
	}
	if l.advertise != "" {
		if len(l.listen) > 1 {
			errs = append(errs, errors.New("--advertise is for a single --listen: append ?advertise=HOST:PORT to each"))
		} else if len(all) == 1 {
			all[0].Advertised = l.advertise
			if err := all[0].Validate(); err != nil {
				errs = append(errs, fmt.Errorf("--advertise: %w", err))
			}
		}
	}
	if err := errors.Join(append(errs, l.unused(all, len(errs) > 0)...)...); err != nil {
		return nil, term.Usage(err)
	}
	return all, nil
}

// checkTLSFiles reads the TLS files up front, so that a missing file fails the start instead of
// being retried every two seconds.
func (l *listenFlags) checkTLSFiles(all []log.ListenerOptions) error {
	if !slices.ContainsFunc(all, func(o log.ListenerOptions) bool { return o.TLS != nil }) {
		return nil
	}
	_, err := l.pair.Load(nil)
	if err == nil && l.clientCA != "" {
		if _, err = os.ReadFile(l.clientCA); err != nil {
			err = fmt.Errorf("--tls-client-ca: %w", err)
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return term.Usagef("%w (millrace cert init creates certificates for development)", err)
	case errors.Is(err, fs.ErrPermission):
		return term.Usagef("%w (the user that runs the node must own it)", err)
	}
	return term.Usage(err)
}

// unused returns an error for each flag that affects no listener, rather than ignoring it.
func (l *listenFlags) unused(all []log.ListenerOptions, incomplete bool) []error {
	if incomplete {
		return nil
	}
	var errs []error
	has := func(f func(o log.ListenerOptions) bool) bool { return slices.ContainsFunc(all, f) }
	if l.pair != (remote.KeyPair{}) && !has(func(o log.ListenerOptions) bool { return o.TLS != nil }) {
		errs = append(errs, errors.New("--tls-cert and --tls-key are given, but no --listen has TLS: write ssl:// or sasl_ssl://"))
	}
	if l.clientCA != "" && !has(func(o log.ListenerOptions) bool { return o.TLS != nil && o.TLS.ClientCAFile != "" }) {
		errs = append(errs, errors.New("--tls-client-ca is given, but no --listen asks clients for certificates: write ssl://, or ?client-cert=require"))
	}
	if l.session != 0 && !has(func(o log.ListenerOptions) bool { return o.SASL != nil }) {
		errs = append(errs, errors.New("--sasl-session is given, but no --listen has SASL: write sasl_ssl://"))
	}
	return errs
}

// parse reads one --listen.
func (l *listenFlags) parse(text string) (log.ListenerOptions, error) {
	protocol, rest, ok := strings.Cut(text, "://")
	if !ok {
		protocol, rest = "plaintext", text
	}
	address, query, _ := strings.Cut(rest, "?")
	o := log.ListenerOptions{Address: address}
	switch strings.ToLower(protocol) {
	case "plaintext":
	case "ssl":
		o.TLS = &log.TLSOptions{}
	case "sasl_plaintext":
		o.SASL = &log.SASLOptions{}
	case "sasl_ssl":
		o.TLS, o.SASL = &log.TLSOptions{}, &log.SASLOptions{}
	default:
		return o, fmt.Errorf("unknown protocol %q: use plaintext, ssl, sasl_plaintext or sasl_ssl", protocol)
	}
	if o.SASL != nil {
		o.SASL.Session = l.session
	}
	if o.TLS != nil {
		o.TLS.CertFile = l.pair.Cert
		o.TLS.KeyFile = l.pair.Key
		o.TLS.PrincipalRules = l.principalRules
		if l.clientCA != "" && o.SASL == nil {
			o.TLS.ClientCertificates = log.CertificatesRequire
		}
	}
	if err := setListener(&o, query); err != nil {
		return o, err
	}
	if t := o.TLS; t != nil && t.ClientCertificates != "" && t.ClientCertificates != log.CertificatesNone {
		t.ClientCAFile = l.clientCA
	}
	return o, nil
}

// setListener applies the query string of a --listen value.
func setListener(o *log.ListenerOptions, query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return fmt.Errorf("invalid settings: %w", err)
	}
	var errs []error
	for key, given := range values {
		value := given[len(given)-1]
		switch {
		case len(given) > 1:
			errs = append(errs, fmt.Errorf("%s is given twice", key))
		case key == "name":
			o.Name = value
		case key == "advertise":
			o.Advertised = value
		case key == "client-cert" && o.TLS != nil:
			o.TLS.ClientCertificates = log.ClientCertificates(value)
		case key == "client-cert":
			errs = append(errs, errors.New("client-cert needs TLS: write ssl:// or sasl_ssl://"))
		case key == "mechanisms" && o.SASL != nil:
			o.SASL.Mechanisms = strings.Split(value, ",")
		case key == "mechanisms":
			errs = append(errs, errors.New("mechanisms need SASL: write sasl_ssl://"))
		default:
			errs = append(errs, fmt.Errorf("unknown setting %q: use advertise, client-cert, mechanisms or name", key))
		}
	}
	return errors.Join(errs...)
}
