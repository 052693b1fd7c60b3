package broker

import (
	"context"
	"crypto/rand"
	"sync"

	"github.com/millrace/millrace/log/internal/sasl"
)

// watchUsers cuts off users who are deleted, on all their connections and at once, until
// stop is called, which waits for it.
//
// A connection's next request looks its user up too (see login), and that would do for
// clients that ask something. But one that waits for records would still be sent those
// that come within its wait, and one that asks nothing would stay for ten minutes, while
// whoever has deleted a user believes him gone.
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

// decoySecret is what the salts of users who do not exist are made of.
func (b *Broker) decoySecret() []byte {
	if secret := b.image().DecoySecret(); secret != nil {
		return secret
	}
	secret := make([]byte, 16)
	_, _ = rand.Read(secret)
	return secret
}
