package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// The form of a secret in Standard Webhooks 1.0.0.
const (
	secretPrefix = "whsec_"
	minKeyBytes  = 24
)

// signingKeys sign requests with the symmetric scheme of Standard Webhooks.
type signingKeys [][]byte

func parseKeys(secrets spec.Value) (signingKeys, error) {
	invalid := spec.Errorf(secrets.Pos, "secret", "a secret is %s followed by at least %d bytes in base64", secretPrefix, minKeyBytes)
	invalid.Hint = "create one with: echo " + secretPrefix + "$(openssl rand -base64 32)"
	var keys signingKeys
	for secret := range strings.FieldsSeq(secrets.Text) {
		encoded, ok := strings.CutPrefix(secret, secretPrefix)
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
		if !ok || err != nil || len(key) < minKeyBytes {
			return nil, invalid
		}
		keys = append(keys, key)
	}
	if secrets.Set && keys == nil { // an empty variable must not turn signing off
		return nil, invalid
	}
	return keys, nil
}

// sign sets the specification's headers. The signed text is "id.timestamp.body", so id must have no dot.
func (keys signingKeys) sign(h http.Header, id string, at time.Time, body []byte) {
	timestamp := strconv.FormatInt(at.Unix(), 10)
	h.Set("Webhook-Id", id)
	h.Set("Webhook-Timestamp", timestamp)
	var signatures []string
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	if signatures != nil {
		h.Set("Webhook-Signature", strings.Join(signatures, " "))
	}
}
