package peer

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"
)

func TestASeedFollowsItsSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := "old"
		s, err := NewSeed(func() []byte { return []byte(secret) }, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, secret = range []string{"old", "new"} {
			time.Sleep(time.Second)
			for _, offered := range []string{"old", "new"} {
				key, _ := deriveSeedKey(offered)
				err := s.serverConfig().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{{PublicKey: key.Public()}}})
				if (err == nil) != (offered == secret) {
					t.Errorf("the %s secret, with the %s one in the file: %v", offered, secret, err)
				}
			}
		}
	})
}
