package mqtt

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/eclipse/paho.golang/packets"

	"github.com/millrace/millrace/connectors"
)

const (
	// maxPacketBytes limits a message with its topic and properties, which must fit one batch of the intake.
	maxPacketBytes = 8 << 20
	// prefixBytes of a larger one are read, enough for any topic, and its error row has shownBytes.
	prefixBytes = 128 << 10
	shownBytes  = 1 << 10
	// maxLength is the most that the protocol can encode.
	maxLength = 1<<28 - 1
)

var errMalformed = errors.New("a malformed packet")

// packet is a message, or else a control packet.
type packet struct {
	topic, payload []byte
	id             uint16 // 0 at QoS 0, which is not acknowledged
	fault          error  // makes the message an error row

	control packets.Packet
}

// readPacket reads what a broker can send to a subscriber. Every error is an outage.
func readPacket(in *bufio.Reader) (packet, error) {
	p, err := parsePacket(in)
	if err != nil {
		return p, connectors.Transient(fmt.Errorf("read from the broker: %w", err))
	}
	return p, nil
}

func parsePacket(in *bufio.Reader) (packet, error) {
	first, err := in.ReadByte()
	if err != nil {
		return packet{}, err
	}
	length, err := binary.ReadUvarint(in)
	if err != nil {
		return packet{}, err
	}
	kind, size := first>>4, int(length)
	if length > maxLength || kind != packets.PUBLISH && size > prefixBytes {
		return packet{}, errMalformed
	}
	if size > maxPacketBytes {
		size = prefixBytes
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(in, body); err != nil {
		return packet{}, err
	}
	if _, err := in.Discard(int(length) - size); err != nil {
		return packet{}, err
	}
	if kind == packets.PUBLISH {
		return parseMessage(body, first>>1&3, int(length))
	}
	return parseControl(kind, body)
}

// parseMessage parses the body of a PUBLISH of length bytes, or its beginning.
//
//	topic length (2) | topic | ID (2), unless QoS is 0 | length of properties (varint) | properties | payload
func parseMessage(body []byte, qos byte, length int) (p packet, err error) {
	if len(body) < 2 || qos > 1 {
		return p, errMalformed
	}
	topicEnd := 2 + int(binary.BigEndian.Uint16(body))
	idEnd := topicEnd + 2*int(qos)
	if idEnd >= len(body) {
		return p, errMalformed
	}
	p.topic = body[2:topicEnd]
	if qos == 1 {
		p.id = binary.BigEndian.Uint16(body[topicEnd:])
	}
	properties, n := binary.Uvarint(body[idEnd:])
	if n <= 0 || properties > uint64(length-idEnd-n) {
		return p, errMalformed
	}
	p.payload = body[min(idEnd+n+int(properties), len(body)):]
	if length > len(body) {
		p.payload = p.payload[:min(len(p.payload), shownBytes)]
		p.fault = fmt.Errorf("the message has %d bytes, more than the limit of %d", length, maxPacketBytes)
	}
	return p, nil
}

func parseControl(kind byte, body []byte) (packet, error) {
	switch kind {
	case packets.DISCONNECT: // its reason and properties are optional
		code := append(body, packets.DisconnectNormalDisconnection)[0]
		return packet{}, errors.New("it has disconnected: " + reason(code, (&packets.Disconnect{ReasonCode: code}).Reason()))
	case packets.CONNACK, packets.SUBACK, packets.UNSUBACK, packets.PINGRESP:
		control := packets.NewControlPacket(kind).Content
		return packet{control: control}, control.Unpack(bytes.NewBuffer(body))
	}
	return packet{}, fmt.Errorf("an unexpected packet of type %d", kind)
}

// reason names a reason code, given the library's description of it.
func reason(code byte, description string) string {
	name, _, _ := strings.Cut(description, " - ")
	return strings.TrimSpace(fmt.Sprintf("%s (0x%02x)", strings.ToLower(name), code))
}
