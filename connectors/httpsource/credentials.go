package httpsource

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// The headers and limits of Standard Webhooks.
const (
	idHeader        = "Webhook-Id"
	timeHeader      = "Webhook-Timestamp"
	signatureHeader = "Webhook-Signature"
	secretPrefix    = "whsec_"
	tolerance       = 5 * time.Minute
)

// credentials are what a sender must prove. If both are set, it must prove both.
type credentials struct {
	token  string
	key    []byte
	header string // of a signature of the body alone; "" for Standard Webhooks
}

func planCredentials(cfg spec.Config) (c credentials, err error) {
	token := cfg.Get("token")
	secret := cfg.Get("secret")
	header := cfg.Get("signature_header")
	for _, v := range []spec.Value{token, secret} {
		if v.Set && v.Text == "" {
			return c, spec.Errorf(v.Pos, "type-mismatch", "an empty token or secret would let everybody in")
		}
	}
	if header.Set && !secret.Set {
		return c, spec.Errorf(header.Pos, "missing-key", "signature_header needs secret")
	}
	c = credentials{token: token.Text, key: []byte(secret.Text), header: http.CanonicalHeaderKey(header.Text)}
	if encoded, ok := strings.CutPrefix(secret.Text, secretPrefix); ok && !header.Set {
		if c.key, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")); err != nil || len(c.key) == 0 {
			return c, spec.Errorf(secret.Pos, "type-mismatch", "a secret that begins with %s must continue in Base64", secretPrefix)
		}
	}
	return c, nil
}

func (c credentials) required() bool { return c.token != "" || len(c.key) > 0 }

// headers returns the headers that must not be stored.
func (c credentials) headers() []string {
	return []string{"Authorization", "Proxy-Authorization", "Cookie", signatureHeader, c.header}
}

// hasToken compares hashes, so that its time shows neither the token nor its length.
func (c credentials) hasToken(h http.Header) bool {
	if c.token == "" {
		return true
	}
	scheme, token, _ := strings.Cut(h.Get("Authorization"), " ")
	got, want := sha256.Sum256([]byte(token)), sha256.Sum256([]byte(c.token))
	return hmac.Equal(got[:], want[:]) && strings.EqualFold(scheme, "Bearer")
}

// isSigned verifies the signature of a body as it was sent.
func (c credentials) isSigned(h http.Header, body []byte, now time.Time) bool {
	if len(c.key) == 0 {
		return true
	}
	if c.header != "" {
		want, text := c.sign("", body), strings.TrimPrefix(h.Get(c.header), "sha256=")
		return spells(text, hex.DecodeString, want) || spells(text, base64.StdEncoding.DecodeString, want)
	}
	seconds, err := strconv.ParseInt(h.Get(timeHeader), 10, 64)
	if err != nil || now.Sub(time.Unix(seconds, 0)).Abs() > tolerance {
		return false
	}
	want := c.sign(h.Get(idHeader)+"."+h.Get(timeHeader)+".", body)
	return slices.ContainsFunc(strings.Fields(h.Get(signatureHeader)), func(signature string) bool {
		text, ok := strings.CutPrefix(signature, "v1,")
		return ok && spells(text, base64.StdEncoding.DecodeString, want)
	})
}

func (c credentials) sign(prefix string, body []byte) []byte {
	mac := hmac.New(sha256.New, c.key)
	mac.Write([]byte(prefix))
	mac.Write(body)
	return mac.Sum(nil)
}

// spells reports whether text is an encoding of want.
func spells(text string, decode func(string) ([]byte, error), want []byte) bool {
	got, err := decode(text)
	return err == nil && hmac.Equal(got, want)
}
