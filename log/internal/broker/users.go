package broker

import (
	"context"
	"crypto/rand"
	"sync"

	"github.com/millrace/millrace/log/internal/sasl"
)

// watchUsers closes the connections of deleted users until stop, which waits for it.
//
// The server also checks the user at each request. But a pending Fetch would still deliver
// records to a deleted user, and an idle connection would stay for ten minutes.
func (b *Broker) watchUsers() (stop func()) {
	changed, stopWatching := b.opts.Meta.Watch()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		defer stopWatching()
		seen := b.image()
		for {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
			if im := b.image(); !im.SameUsers(seen) {
				seen = im
				b.server.EvictDeleted(im)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// credential finds a user's credential in the metadata.
func (b *Broker) credential(user string, m sasl.Mechanism) (sasl.Credential, bool) {
	r := b.image().ScramCredential(user, m)
	if r == nil {
		return sasl.Credential{}, false
	}
	return r.Credential, true
}

// decoySecret returns the secret from which the salts of nonexistent users are derived.
func (b *Broker) decoySecret() []byte {
	if secret := b.image().DecoySecret(); secret != nil {
		return secret
	}
	secret := make([]byte, 16)
	_, _ = rand.Read(secret)
	return secret
}
