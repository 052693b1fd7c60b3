package peer

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// HandleKafka is Handle for one of Kafka's requests. The response is sent in the request's version.
func (n *Network) HandleKafka(key kmsg.Key, handler func(ctx context.Context, from int32, req kmsg.Request) (kmsg.Response, error)) {
	n.Handle(kafkaMethod(key.Int16()), func(ctx context.Context, from int32, request []byte) ([]byte, error) {
		req := key.Request()
		if len(request) < 2 || binary.BigEndian.Uint16(request) > uint16(req.MaxVersion()) {
			return nil, fmt.Errorf("unsupported version of %s", key.Name())
		}
		version := int16(binary.BigEndian.Uint16(request))
		req.SetVersion(version)
		if err := req.ReadFrom(request[2:]); err != nil {
			return nil, fmt.Errorf("decode %s: %w", key.Name(), err)
		}
		resp, err := handler(ctx, from, req)
		if err != nil {
			return nil, err
		}
		resp.SetVersion(version)
		return resp.AppendTo(nil), nil
	})
}

// Request is Call for one of Kafka's requests. The caller sets the version.
func (n *Network) Request(ctx context.Context, to int32, req kmsg.Request) (kmsg.Response, error) {
	request := req.AppendTo(binary.BigEndian.AppendUint16(nil, uint16(req.GetVersion())))
	response, err := n.Call(ctx, to, kafkaMethod(req.Key()), request)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(response); err != nil {
		return nil, fmt.Errorf("decode the %s response of node %d: %w", kmsg.NameForKey(req.Key()), to, err)
	}
	return resp, nil
}

func kafkaMethod(key int16) string { return "kafka/" + strconv.Itoa(int(key)) }
