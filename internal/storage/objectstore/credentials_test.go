package objectstore

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/renew"
)

func TestTheCallersKeysAreRenewed(t *testing.T) {
	a := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, r.Header.Get("X-Amz-Security-Token")) {
			w.WriteHeader(http.StatusNoContent)
		} else {
			refuse(w, 400, "TokenRefreshRequired")
		}
	})
	errNoMore := errors.New("no more keys")
	keys := []Keys{{"id", "secret", "first", time.Unix(1e9, 0)}, {"id", "secret", "second", time.Time{}}}
	a.Renew = func(context.Context) (k Keys, err error) {
		if len(keys) == 0 {
			return k, errNoMore
		}
		k, keys = keys[0], keys[1:]
		return k, nil
	}
	b := NewBucket("lake", a)
	for i, step := range []struct {
		accepted string
		want     error
	}{{"first", nil}, {"second", nil}, {"second", nil}, {"third", connectors.ErrTransient}, {"third", errNoMore}} {
		if err := b.Delete(t.Context(), step.accepted); !errors.Is(err, step.want) {
			t.Fatalf("request %d: %v, want %v", i, err, step.want)
		}
	}
}

func TestOtherServicesSignThePathEscapedTwice(t *testing.T) {
	const url = "https://catalog.example/v1/arn%3Aa%2Fb/web%1Feu?w=a%20b"
	r, _ := http.NewRequest(http.MethodPost, url, nil)
	s, _ := Access{Keys: renew.Fixed(Keys{ID: "id", Secret: "secret"})}.Signer()
	if err := s.Sign(r, []byte("{}"), "eu", "glue"); err != nil || r.URL.String() != url {
		t.Fatalf("%v, with the URL %s", err, r.URL)
	}
	at := r.Header.Get("X-Amz-Date")
	canonical := fmt.Appendf(nil, "POST\n%s\nhost:catalog.example\nx-amz-content-sha256:%x\nx-amz-date:%s\n\nhost;x-amz-content-sha256;x-amz-date\n%[2]x",
		"/v1/arn%253Aa%252Fb/web%251Feu\nw=a%20b", sha256.Sum256([]byte("{}")), at)
	scope, sum := []string{at[:8], "eu", "glue", "aws4_request"}, []byte("AWS4secret")
	for _, text := range append(scope, fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", at, strings.Join(scope, "/"), sha256.Sum256(canonical))) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(text))
		sum = mac.Sum(nil)
	}
	if got := r.Header.Get("Authorization"); !strings.HasSuffix(got, fmt.Sprintf("Signature=%x", sum)) {
		t.Errorf("signed as %s", got)
	}
}
