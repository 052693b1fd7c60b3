package meta

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/sasl"
)

// ScramCredential sets or removes what a user authenticates with by one mechanism.
// It holds keys that were made of a password, never the password.
type ScramCredential struct {
	User      string
	Mechanism sasl.Mechanism
	sasl.Credential
	Remove bool // the credential is then empty
	Tags   []Tag
}

// TypeScramCredential identifies ScramCredential in the log.
const TypeScramCredential RecordType = 10

func init() { registerRecord(func() Record { return new(ScramCredential) }) }

// Type implements Record.
func (*ScramCredential) Type() RecordType { return TypeScramCredential }

func (r *ScramCredential) encode(e *encoder) {
	e.string(r.User)
	e.varint(int64(r.Mechanism))
	e.string(string(r.Salt))
	e.string(string(r.StoredKey))
	e.string(string(r.ServerKey))
	e.varint(int64(r.Iterations))
	e.bool(r.Remove)
	e.tags(r.Tags)
}

func (r *ScramCredential) decode(d *decoder) {
	r.User = d.string()
	r.Mechanism = sasl.Mechanism(d.ranged(0, 127))
	r.Salt = d.bytes()
	r.StoredKey = d.bytes()
	r.ServerKey = d.bytes()
	r.Iterations = int(d.int32())
	r.Remove = d.bool()
	r.Tags = d.tags()
}

// GoString keeps keys out of what formats records.
func (r *ScramCredential) GoString() string {
	return fmt.Sprintf("ScramCredential{%q %v, remove %v}", r.User, r.Mechanism, r.Remove)
}

// String is GoString.
func (r *ScramCredential) String() string { return r.GoString() }

// bytes is a string as bytes, nil if it is empty.
func (d *decoder) bytes() []byte {
	if s := d.string(); s != "" {
		return []byte(s)
	}
	return nil
}

// credentialKey orders credentials by user.
type credentialKey struct {
	user      string
	mechanism sasl.Mechanism
}

func compareCredentialKeys(a, b credentialKey) int {
	return cmp.Or(cmp.Compare(a.user, b.user), cmp.Compare(a.mechanism, b.mechanism))
}

// ScramCredential is a user's credential for a mechanism, or nil.
func (im *Image) ScramCredential(user string, m sasl.Mechanism) *ScramCredential {
	r, _ := im.credentials.get(credentialKey{user, m})
	return r
}

// ScramCredentials are those of all users, by user.
func (im *Image) ScramCredentials() iter.Seq[*ScramCredential] { return values(im.credentials) }

// HasUser reports whether the user can authenticate by any mechanism.
func (im *Image) HasUser(user string) bool { return im.UserSince(user) != 0 }

// UserSince is the log entry that created the user, 0 if there is none. A user who was
// deleted and created again has another one. Images of one process alone agree on it: a
// snapshot creates its users anew.
func (im *Image) UserSince(user string) uint64 {
	since, _ := im.users.get(user)
	return since
}

// SameUsers reports whether no credential of anybody was changed between two images.
func (im *Image) SameUsers(other *Image) bool { return im.credentials.root == other.credentials.root }

func (r *ScramCredential) apply(b *batch) error {
	key := credentialKey{r.User, r.Mechanism}
	if !r.Remove {
		b.credentials = b.credentials.set(key, r)
		if !b.HasUser(r.User) {
			b.users = b.users.set(r.User, b.index)
		}
		return nil
	}
	if _, ok := b.credentials.get(key); !ok {
		return fmt.Errorf("%w: user %q has no credential to remove", ErrInvalidRecord, r.User)
	}
	b.credentials = b.credentials.remove(key)
	if b.ScramCredential(r.User, sasl.ScramSHA512) == nil && b.ScramCredential(r.User, sasl.ScramSHA256) == nil {
		b.users = b.users.remove(r.User)
	}
	return nil
}

// maxCredentials bounds the credentials of all users.
const maxCredentials = 100_000

// AlterUserScramCredentials removes and sets credentials of users (KIP-554), each
// user for itself: all changes of a user or none. The answer is a []UserResult, the
// users in the order in which they are first named, deletions before upsertions.
type AlterUserScramCredentials struct {
	Deletions  []ScramDeletion
	Upsertions []ScramUpsertion
}

// ScramDeletion removes a user's credential for a mechanism.
type ScramDeletion struct {
	User      string
	Mechanism sasl.Mechanism
}

// ScramUpsertion sets a user's credential for a mechanism, to a password that whoever
// asks has salted and hashed.
type ScramUpsertion struct {
	User           string
	Mechanism      sasl.Mechanism
	Salt           []byte
	SaltedPassword []byte
	Iterations     int
}

// UserResult is what became of a user's changes: Err is nil or an *Error.
type UserResult struct {
	User string
	Err  error
}

// AlterUserScramCredentials changes credentials.
func (m *Meta) AlterUserScramCredentials(ctx context.Context, req AlterUserScramCredentials) ([]UserResult, error) {
	return call[[]UserResult](ctx, m, req)
}

// userChanges gathers the changes of one request by user.
type userChanges struct {
	results []UserResult
	index   map[string]int
	records map[string][]Record
	named   map[credentialKey]bool
}

// add takes a change of a user's, or why there is none.
func (u *userChanges) add(key credentialKey, r *ScramCredential, err *Error) {
	i, ok := u.index[key.user]
	if !ok {
		i = len(u.results)
		u.index[key.user] = i
		u.results = append(u.results, UserResult{User: key.user})
	}
	if err == nil && u.named[key] {
		err = Errorf(kerr.DuplicateResource, "a credential is changed twice in one request")
	}
	u.named[key] = true
	if err != nil && u.results[i].Err == nil {
		u.results[i].Err = err
	}
	u.records[key.user] = append(u.records[key.user], r)
}

// alterScramCredentials decides on changes of credentials.
func (req AlterUserScramCredentials) decide(c *Controller) (any, []Record, error) {
	u := userChanges{index: map[string]int{}, records: map[string][]Record{}, named: map[credentialKey]bool{}}
	for _, d := range req.Deletions {
		key := credentialKey{d.User, d.Mechanism}
		u.add(key, &ScramCredential{User: d.User, Mechanism: d.Mechanism, Remove: true}, c.checkScramDeletion(key))
	}
	added := 0
	for _, up := range req.Upsertions {
		key := credentialKey{up.User, up.Mechanism}
		credential, err := checkScramUpsertion(up)
		if _, exists := c.image.credentials.get(key); !exists {
			if added++; err == nil && c.image.credentials.len()+added > maxCredentials {
				err = Errorf(kerr.PolicyViolation, "there are %d credentials already: delete some", c.image.credentials.len())
			}
		}
		u.add(key, &ScramCredential{User: up.User, Mechanism: up.Mechanism, Credential: credential}, err)
	}
	var records []Record
	for _, r := range u.results {
		if r.Err == nil {
			all := u.records[r.User]
			slices.Reverse(all) // upsertions first: who changes mechanisms is never without one, and stays connected
			records = append(records, all...)
		}
	}
	return u.results, records, nil
}

func (c *Controller) checkScramDeletion(key credentialKey) *Error {
	_, exists := c.image.credentials.get(key)
	switch {
	case key.user == "":
		return Errorf(kerr.UnacceptableCredential, "the user name is empty")
	case !key.mechanism.Scram():
		return Errorf(kerr.UnsupportedSaslMechanism, "there is no SCRAM mechanism %d", int8(key.mechanism))
	case !exists:
		return Errorf(kerr.ResourceNotFound, "user %q has no %v credential to delete", key.user, key.mechanism)
	}
	return nil
}

func checkScramUpsertion(up ScramUpsertion) (sasl.Credential, *Error) {
	if err := sasl.CheckUser(up.User); err != nil {
		return sasl.Credential{}, Errorf(kerr.UnacceptableCredential, "%v", err)
	}
	if !up.Mechanism.Scram() {
		return sasl.Credential{}, Errorf(kerr.UnsupportedSaslMechanism, "there is no SCRAM mechanism %d", int8(up.Mechanism))
	}
	// The request's bytes are the caller's.
	c, err := sasl.FromSalted(up.Mechanism, up.SaltedPassword, bytes.Clone(up.Salt), up.Iterations)
	if err != nil {
		return sasl.Credential{}, Errorf(kerr.UnacceptableCredential, "%v", err)
	}
	return c, nil
}

// decoyKey is a config of all nodes that no client sees or changes. Programs that do not
// know it keep it.
const decoyKey = "millrace.decoy.secret"

// DecoySecret is what the salts are made of that clients are shown for users who do not
// exist. No request tells it. It is nil before the first node has registered.
func (im *Image) DecoySecret() []byte {
	c, ok := im.configs.get(configKey{clusterNode, decoyKey})
	if !ok {
		return nil
	}
	return []byte(c.Value)
}

// withDecoySecret appends the secret if there is none yet.
func (c *Controller) withDecoySecret(records []Record) []Record {
	if c.image.DecoySecret() != nil {
		return records
	}
	secret := NewID(c.opts.Source).String() + NewID(c.opts.Source).String()
	return append(records, &Config{Resource: ResourceBroker, NodeID: clusterNode, Key: decoyKey, Value: secret})
}
