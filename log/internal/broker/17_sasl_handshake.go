package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/wire"
)

// SaslHandshake (key 17) selects the SASL mechanism.
func init() {
	register(spec{
		key:    wire.KeySaslHandshake,
		levels: []levelRange{{level: 1, min: 0, max: 1}},
		changes: []change{
			{0, "tokens follow in bare frames"},
			{1, "tokens follow in SaslAuthenticate (KIP-152); never flexible"},
		},
		deviations: []string{"After UNSUPPORTED_SASL_MECHANISM the client may choose again on the same connection; Kafka closes it."},
	}, saslHandshake)
}

func saslHandshake(_ context.Context, c *call, req *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	return c.SASLHandshake(req), nil
}
