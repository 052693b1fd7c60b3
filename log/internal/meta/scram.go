package meta

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/sasl"
)

// ScramCredential sets or removes a user's credential for one mechanism. It holds keys
// derived from the password, never the password.
type ScramCredential struct {
	User      string
	Mechanism sasl.Mechanism
	sasl.Credential
	Remove bool // the credential is then empty
	Tags   []field.Tag
}

// TypeScramCredential identifies ScramCredential in the log.
const TypeScramCredential RecordType = 10

func init() { registerRecord(func() Record { return new(ScramCredential) }) }

// Type implements Record.
func (*ScramCredential) Type() RecordType { return TypeScramCredential }

func (r *ScramCredential) encode(e *field.Encoder) {
	e.Text(r.User)
	e.Varint(int64(r.Mechanism))
	e.Text(string(r.Salt))
	e.Text(string(r.StoredKey))
	e.Text(string(r.ServerKey))
	e.Varint(int64(r.Iterations))
	e.Bool(r.Remove)
	e.Tags(r.Tags)
}

func (r *ScramCredential) decode(d *field.Decoder) {
	r.User = d.Text()
	r.Mechanism = sasl.Mechanism(d.Ranged(0, 127))
	r.Salt = d.Bytes()
	r.StoredKey = d.Bytes()
	r.ServerKey = d.Bytes()
	r.Iterations = int(d.Int32())
	r.Remove = d.Bool()
	r.Tags = d.Tags()
}

// GoString formats the record without its keys.
func (r *ScramCredential) GoString() string {
	return fmt.Sprintf("ScramCredential{%q %v, remove %v}", r.User, r.Mechanism, r.Remove)
}

// String returns the same as GoString.
func (r *ScramCredential) String() string { return r.GoString() }

// credentialKey orders credentials by user.
type credentialKey struct {
	user      string
	mechanism sasl.Mechanism
}

func compareCredentialKeys(a, b credentialKey) int {
	return cmp.Or(cmp.Compare(a.user, b.user), cmp.Compare(a.mechanism, b.mechanism))
}

// ScramCredential returns a user's credential for a mechanism, or nil.
func (im *Image) ScramCredential(user string, m sasl.Mechanism) *ScramCredential {
	r, _ := treeGet(im.credentials, credentialKey{user, m})
	return r
}

// ScramCredentials returns all credentials, ordered by user.
func (im *Image) ScramCredentials() iter.Seq[*ScramCredential] { return values(im.credentials) }

// HasUser reports whether the user can authenticate by any mechanism.
func (im *Image) HasUser(user string) bool { return im.UserSince(user) != 0 }

// UserSince returns the index of the entry that created the user, or 0. A recreated user has a
// new index. Compare it only within one process: loading a snapshot recreates all users.
func (im *Image) UserSince(user string) uint64 {
	since, _ := treeGet(im.users, user)
	return since
}

// SameUsers reports whether no credential changed between two images.
func (im *Image) SameUsers(other *Image) bool { return im.credentials.root == other.credentials.root }

func (r *ScramCredential) apply(b *batch) error {
	key := credentialKey{r.User, r.Mechanism}
	if !r.Remove {
		b.credentials = treeSet(b.credentials, key, r)
		if !b.HasUser(r.User) {
			b.users = treeSet(b.users, r.User, b.index)
		}
		return nil
	}
	if _, ok := treeGet(b.credentials, key); !ok {
		return fmt.Errorf("%w: user %q has no credential to remove", ErrInvalidRecord, r.User)
	}
	b.credentials = treeRemove(b.credentials, key)
	if b.ScramCredential(r.User, sasl.ScramSHA512) == nil && b.ScramCredential(r.User, sasl.ScramSHA256) == nil {
		b.users = treeRemove(b.users, r.User)
	}
	return nil
}

// maxCredentials bounds the credentials of all users.
const maxCredentials = 100_000

// AlterUserScramCredentials removes and sets credentials (KIP-554), atomically per user. The
// response is a []UserResult in order of first mention, deletions before upsertions.
type AlterUserScramCredentials struct {
	Deletions  []ScramDeletion
	Upsertions []ScramUpsertion
}

// ScramDeletion removes a user's credential for a mechanism.
type ScramDeletion struct {
	User      string
	Mechanism sasl.Mechanism
}

// ScramUpsertion sets a user's credential for a mechanism from a password that the
// client has salted and hashed.
type ScramUpsertion struct {
	User           string
	Mechanism      sasl.Mechanism
	Salt           []byte
	SaltedPassword []byte
	Iterations     int
}

// UserResult is the result of one user's changes. Err is nil or an *Error.
type UserResult struct {
	User string
	Err  error
}

// userChanges gathers the changes of one request by user.
type userChanges struct {
	results []UserResult
	index   map[string]int
	records map[string][]Record
	named   map[credentialKey]bool
}

// add records one change for a user, or the reason it was rejected.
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
		if _, exists := treeGet(c.image.credentials, key); !exists {
			if added++; err == nil && c.image.credentials.count+added > maxCredentials {
				err = Errorf(kerr.PolicyViolation, "there are %d credentials already: delete some", c.image.credentials.count)
			}
		}
		u.add(key, &ScramCredential{User: up.User, Mechanism: up.Mechanism, Credential: credential}, err)
	}
	var records []Record
	for _, r := range u.results {
		if r.Err == nil {
			all := u.records[r.User]
			slices.Reverse(all) // upsertions first, so that a user who switches mechanisms stays connected
			records = append(records, all...)
		}
	}
	return u.results, records, nil
}

func (c *Controller) checkScramDeletion(key credentialKey) *Error {
	_, exists := treeGet(c.image.credentials, key)
	switch {
	case key.user == "":
		return Errorf(kerr.UnacceptableCredential, "the user name is empty")
	case !key.mechanism.Scram():
		return Errorf(kerr.UnsupportedSaslMechanism, "unknown SCRAM mechanism %d", int8(key.mechanism))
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
		return sasl.Credential{}, Errorf(kerr.UnsupportedSaslMechanism, "unknown SCRAM mechanism %d", int8(up.Mechanism))
	}
	// The caller owns the request's bytes.
	c, err := sasl.FromSalted(up.Mechanism, up.SaltedPassword, bytes.Clone(up.Salt), up.Iterations)
	if err != nil {
		return sasl.Credential{}, Errorf(kerr.UnacceptableCredential, "%v", err)
	}
	return c, nil
}

// decoyKey is a cluster-wide config hidden from clients. Older programs preserve it.
const decoyKey = "millrace.decoy.secret"

// DecoySecret returns the secret from which the fake salts of unknown users are
// derived. No request exposes it. It is nil until the first node registers.
func (im *Image) DecoySecret() []byte {
	c, ok := treeGet(im.configs, configKey{clusterNode, decoyKey})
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
