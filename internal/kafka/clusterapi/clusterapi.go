// Package clusterapi defines what the command line asks a node beyond Kafka's protocol: the
// cluster's status, an invitation, a new authority, how to retire a node, and sizes in the tier.
//
// A port of its own would need its own TLS, users and ACLs, and client libraries do not send
// keys that Kafka has not assigned. So each message is JSON in a tagged field (KIP-482) of a
// Kafka request:
//
//	DescribeCluster (60)    StatusRequest   Status
//	UnregisterBroker (64)   RetireRequest
//	UpdateFeatures (57)     InviteRequest   Invitation
//	UpdateFeatures (57)     RotateRequest   Rotation
//	UpdateFeatures (57)     ClaimRequest    Claim
//	DescribeLogDirs (35)    TierRequest     Tiered, in each tiered partition that the node leads
//	Produce (0)             ImportRequest, in each partition
//
// AddRaftVoter would suit an invitation better, but level 1 does not advertise it, and a client
// keeps the versions that it learned before it finalized level 2.
//
// Other brokers ignore the field and act on the bare request, so a client gets a Status before
// it sends anything else. Fields may be added, but never change their meaning.
package clusterapi

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// VersionFeature is the feature whose level decides what a cluster writes and serves. Only Millrace's brokers have it.
const VersionFeature = "millrace.version"

// tagOf returns the tag of a message, far above Kafka's, which count from 0. The second message
// in a request has a tag of its own, or an older node would take it for the first.
func tagOf[M Message]() uint32 {
	switch any(*new(M)).(type) {
	case RotateRequest, Rotation:
		return 10_001
	case ClaimRequest, Claim:
		return 10_002
	}
	return 10_000
}

// StatusRequest asks for a Status.
type StatusRequest struct{}

// InviteRequest asks for an Invitation.
type InviteRequest struct{}

// Invitation lets one node join. Text is a secret.
type Invitation struct {
	Text string `json:"text"`
}

// RotateRequest asks to replace the certificate authority of the nodes.
type RotateRequest struct{}

// Rotation answers a RotateRequest once all nodes trust only the new authority.
type Rotation struct {
	// Fingerprint is the SHA-256 hash of its certificate, in hexadecimal.
	Fingerprint string `json:"fingerprint"`
}

// RetireRequest says how a node leaves. The zero value first moves its replicas away.
type RetireRequest struct {
	// Dead removes a fenced node at once; its replicas are rebuilt from the others.
	Dead bool `json:"dead,omitempty"`
	// AcceptLoss allows Dead even if the node has the last complete replica of a partition.
	AcceptLoss bool `json:"accept_loss,omitempty"`
	// Cancel keeps a retiring node.
	Cancel bool `json:"cancel,omitempty"`
	// ValidateOnly checks the request and changes nothing.
	ValidateOnly bool `json:"validate_only,omitempty"`
}

// Message is the content of the tagged field.
type Message interface {
	StatusRequest | Status | InviteRequest | Invitation | RetireRequest | RotateRequest | Rotation | ClaimRequest | Claim | TierRequest | Tiered | ImportRequest |
		ExactIsolation
}

// Put adds m to the tagged fields of a request or response.
func Put[M Message](tags *kmsg.Tags, m M) {
	text, _ := json.Marshal(m) // plain data cannot fail
	tags.Set(tagOf[M](), text)
}

// Get returns the message in tags, or nil if there is none. The result does not alias tags.
func Get[M Message](tags *kmsg.Tags) (m *M, err error) {
	tag := tagOf[M]()
	tags.Each(func(key uint32, text []byte) {
		if key == tag {
			m = new(M)
			err = json.Unmarshal(text, m)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("tagged field %d: %w", tag, err)
	}
	return m, nil
}
