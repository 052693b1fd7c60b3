package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/wire"
)

// SaslAuthenticate (key 36) exchanges one token of the selected SASL mechanism.
func init() {
	register(spec{
		key:    wire.KeySaslAuthenticate,
		levels: []levelRange{{level: 1, min: 0, max: 2}},
		changes: []change{
			{0, "tokens, and an error message"},
			{1, "how long the authentication holds (KIP-368)"},
			{2, "flexible"},
		},
	}, saslAuthenticate)
}

func saslAuthenticate(ctx context.Context, c *call, req *kmsg.SASLAuthenticateRequest) (kmsg.Response, error) {
	return c.SASLAuthenticate(ctx, req)
}
