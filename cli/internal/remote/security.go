package remote

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/credentials"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
)

// passwordVariable holds the password if no file is given. No flag takes a password, because
// command lines show up in process lists and shell history.
const passwordVariable = "MILLRACE_PASSWORD"

// mechanisms lists the values of --sasl-mechanism.
var mechanisms = slices.Concat(client.Mechanisms, []string{credentials.OAuthBearer, credentials.AWSIAM})

// Security configures TLS and SASL for connections to brokers.
//
// No flag skips certificate verification. --tls-ca covers a private CA, and --tls-server-name
// covers reaching a broker under another name.
type Security struct {
	tls        bool
	tlsFlag    *pflag.Flag // tells --tls=false from the default
	ca         string
	serverName string
	Pair       KeyPair
	user       string
	mechanism  string
	password   PasswordFile
	awsRole    bool
	oauth      credentials.OAuth // its Command also serves AWS_MSK_IAM
}

// KeyPair is this process's own certificate and its key.
type KeyPair struct{ Cert, Key string }

// AddFlags adds --tls-cert and --tls-key.
func (k *KeyPair) AddFlags(c *cobra.Command, shownTo string) {
	c.Flags().StringVar(&k.Cert, "tls-cert", "", "PEM file with the certificate chain to present to "+shownTo)
	c.Flags().StringVar(&k.Key, "tls-key", "", "PEM file with the key of --tls-cert")
}

// AddFlags registers the flags for a command that is only a client.
func (s *Security) AddFlags(c *cobra.Command) {
	s.AddFlagsWithoutKeyPair(c)
	s.Pair.AddFlags(c, "brokers")
}

// AddFlagsWithoutKeyPair leaves --tls-cert and --tls-key to the command.
func (s *Security) AddFlagsWithoutKeyPair(c *cobra.Command) {
	f := c.Flags()
	f.BoolVar(&s.tls, "tls", false, "connect to --brokers with TLS; every other --tls flag implies it")
	s.tlsFlag = f.Lookup("tls")
	f.StringVar(&s.ca, "tls-ca", "", "PEM file with the CAs for broker certificates (default: the system's)")
	f.StringVar(&s.serverName, "tls-server-name", "", "name to verify in broker certificates, if it differs from --brokers")
	f.StringVar(&s.user, "user", "", "user to authenticate as")
	f.StringVar(&s.mechanism, "sasl-mechanism", "", "one of "+strings.Join(mechanisms, ", ")+" (default: "+client.DefaultMechanism+" with --user)")
	s.password.AddFlag(c, "--user")
	f.StringVar(&s.oauth.File, "token-file", "", "file with an OAUTHBEARER token; read again when it changes")
	f.StringVar(&s.oauth.URL, "token-url", "", "OAuth endpoint that issues tokens for --user and its password (client credentials)")
	f.StringVar(&s.oauth.Scope, "token-scope", "", "scopes to request from --token-url, separated by spaces")
	f.StringVar(&s.oauth.Extensions, "sasl-extensions", "", "OAUTHBEARER extensions (key=value,...)")
	f.StringVar(&s.oauth.Command, "credentials-command", "", "shell command that prints an OAUTHBEARER token, or AWS_MSK_IAM keys as JSON")
	f.BoolVar(&s.awsRole, "aws-role", false, "take the AWS_MSK_IAM keys from the role of the pod, container or machine")
}

// load reads the files that the flags name, and returns options that follow them. They lack the seeds.
func (s *Security) load(stdin io.Reader, logger *slog.Logger) (o client.ConnectOptions, _ error) {
	files, err := s.check(logger)
	var password *renew.Value[string]
	var passwordErr error
	if s.user != "" {
		password, passwordErr = s.password.follow(stdin, logger)
	}
	if err := errors.Join(err, passwordErr); err != nil {
		return o, term.Usage(err)
	}
	current := func() client.Security {
		sec := client.Security{User: s.user, Mechanism: s.mechanism, Password: password.Get()}
		if files != nil {
			sec.TLS = files.Config()
		}
		return sec
	}
	o.Security = current()
	o.RetryLogins = password.Renewable() || s.oauth.File != "" || s.oauth.Command != "" || s.awsRole
	if password.Renewable() || s.ca != "" || s.Pair != (KeyPair{}) {
		o.Renew = current
	}
	switch strings.ToUpper(s.mechanism) {
	case credentials.OAuthBearer:
		oauth := s.oauth
		oauth.ClientID, oauth.Secret = s.user, password
		o.Security.SASL = oauth.Mechanism(logger)
	case credentials.AWSIAM:
		if s.awsRole {
			o.Security.SASL, err = credentials.AWSRole()
		} else {
			o.Security.SASL, err = credentials.AWS(s.oauth.Command)
		}
		if err != nil {
			return o, term.Usage(err)
		}
	}
	return o, nil
}

// checkClearText refuses to show a password or a token to the network, unless the user has chosen that. SCRAM and
// AWS_MSK_IAM send only proofs.
func (s *Security) checkClearText(o client.Security, addrs []string) error {
	mechanism := strings.ToUpper(s.mechanism)
	isRemote := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !netconf.IsLoopback(host)
	}
	chosen := s.tlsFlag != nil && s.tlsFlag.Changed
	if o.TLS != nil || chosen || mechanism != "PLAIN" && mechanism != credentials.OAuthBearer || !slices.ContainsFunc(addrs, isRemote) {
		return nil
	}
	return term.Usagef("%s would send the secret to another machine in clear text: add --tls, or --tls=false if the network is safe", mechanism)
}

// Principal returns the user as ACLs name it, or "" if the brokers derive it from a certificate,
// a token or a key.
func (s *Security) Principal() string {
	switch {
	case s.user != "" && s.oauth.URL == "":
		return "User:" + s.user
	case s.Pair != (KeyPair{}) || s.mechanism != "":
		return ""
	}
	return Anonymous
}

// Anonymous is the principal of a client without credentials.
const Anonymous = "User:ANONYMOUS"

// check checks the flags and reads the TLS files. files is nil for plaintext.
func (s *Security) check(logger *slog.Logger) (files *renew.TLS, err error) {
	if s.tls || s.ca != "" || s.serverName != "" || s.Pair != (KeyPair{}) {
		files, err = s.followTLS(logger)
	}
	return files, errors.Join(err, s.checkSASL())
}

// checkSASL checks that the flags fit the mechanism.
func (s *Security) checkSASL() error {
	mechanism, oauth := strings.ToUpper(s.mechanism), s.oauth
	switch {
	case mechanism != "" && !slices.Contains(mechanisms, mechanism):
		return fmt.Errorf("--sasl-mechanism %q: use one of %s", s.mechanism, strings.Join(mechanisms, ", "))
	case s.awsRole && (mechanism != credentials.AWSIAM || oauth.Command != ""):
		return errors.New("--aws-role needs --sasl-mechanism AWS_MSK_IAM, and no --credentials-command")
	case mechanism == credentials.OAuthBearer && (s.user != "" || s.password.Path == ""):
		oauth.ClientID = s.user
		return oauth.Check()
	case mechanism != credentials.OAuthBearer && oauth != credentials.OAuth{Command: oauth.Command}:
		return errors.New("--token-file, --token-url, --token-scope and --sasl-extensions need --sasl-mechanism OAUTHBEARER")
	case mechanism == credentials.AWSIAM && (s.user != "" || s.password.Path != ""):
		return errors.New("AWS_MSK_IAM takes its keys from the environment, --aws-role or --credentials-command: leave out --user and --password-file")
	case mechanism == credentials.AWSIAM:
		return nil
	case s.user == "" && (mechanism != "" || s.password.Path != ""):
		return errors.New("--sasl-mechanism and --password-file need --user")
	case oauth.Command != "":
		return errors.New("--credentials-command needs --sasl-mechanism OAUTHBEARER or AWS_MSK_IAM")
	}
	return nil
}

// ClientTLS returns a TLS that trusts the file of --tls-ca, or the system's CAs if ca is "".
// It is not nil, even with an error.
func ClientTLS(ca string, logger *slog.Logger) (*renew.TLS, error) {
	authorities, err := renew.Authorities(ca, logger)
	if err != nil {
		err = fmt.Errorf("--tls-ca: %w", err)
	}
	return &renew.TLS{Authorities: authorities}, err
}

func (s *Security) followTLS(logger *slog.Logger) (*renew.TLS, error) {
	files, err := ClientTLS(s.ca, logger)
	files.ServerName = s.serverName
	var pairErr error
	if s.Pair != (KeyPair{}) {
		files.Pair, pairErr = s.Pair.Load(logger)
	}
	return files, errors.Join(err, pairErr)
}

// Load reads both files. logger reports on their renewals.
func (k *KeyPair) Load(logger *slog.Logger) (*renew.Value[*tls.Certificate], error) {
	if k.Cert == "" || k.Key == "" {
		return nil, errors.New("--tls-cert and --tls-key must be used together")
	}
	pair, err := renew.KeyPair(k.Cert, k.Key, logger)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert %s, --tls-key %s: %w", k.Cert, k.Key, err)
	}
	return pair, nil
}

// PasswordFile reads a password from a file, standard input or the environment.
type PasswordFile struct {
	Name string // flag name; "" means password-file
	Path string
}

// AddFlag adds the flag. Its help says whose password it is.
func (p *PasswordFile) AddFlag(c *cobra.Command, of string) {
	p.Name = cmp.Or(p.Name, "password-file")
	c.Flags().StringVar(&p.Path, p.Name, "", "file with the password of "+of+", - for standard input (default: the variable "+passwordVariable+")")
}

// Read returns the password without trailing newlines. If stdin is nil, "-" is rejected.
func (p *PasswordFile) Read(stdin io.Reader) (string, error) {
	password, err := p.follow(stdin, nil)
	return password.Get(), err
}

// follow is Read for a password that is needed again later.
func (p *PasswordFile) follow(stdin io.Reader, logger *slog.Logger) (password *renew.Value[string], err error) {
	switch p.Path {
	case "":
		if text := os.Getenv(passwordVariable); text != "" {
			return renew.Fixed(text), nil
		}
		return nil, fmt.Errorf("a password is needed: use --%s or the variable %s", p.Name, passwordVariable)
	case "-":
		if stdin == nil {
			return nil, fmt.Errorf("--%s cannot read standard input: name a file", p.Name)
		}
		var text string
		text, err = renew.ReadPassword(stdin, "standard input")
		password = renew.Fixed(text)
	default:
		password, err = renew.Password(p.Path, logger)
	}
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", p.Name, err)
	}
	return password, nil
}

// Secrets returns the paths of a client's key and password files.
func (r *Cluster) Secrets() []string {
	s := &r.Security
	return []string{s.Pair.Key, s.password.Path, s.oauth.File, r.registry.password.Path, r.registry.pair.Key}
}

// containerSecrets is where container engines mount secrets. Its files belong to another user, so the
// mode that WarnExposed recommends would lock the process out.
const containerSecrets = "/run/secrets/"

// WarnExposed warns about each file that other local users can read. It does not fail: keys
// mounted into containers often have such a mode, and rejecting them would encourage copying.
func WarnExposed(t *term.Terminal, files ...string) {
	if runtime.GOOS == "windows" { // file modes do not reflect access there
		return
	}
	slices.Sort(files)
	for _, name := range slices.Compact(files) {
		if strings.HasPrefix(name, containerSecrets) {
			continue
		}
		info, err := os.Stat(name)
		if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o044 == 0 {
			continue // a missing file is reported elsewhere; a pipe is private
		}
		t.Warn("notice", fmt.Sprintf("%s is a secret that other users of this machine can read (mode %04o): chmod 600 %[1]s", name, info.Mode().Perm()))
	}
}
