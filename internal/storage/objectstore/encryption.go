package objectstore

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// The values of the header x-amz-server-side-encryption.
const (
	StoreKey = "AES256"
	KMS      = "aws:kms"
	DualKMS  = "aws:kms:dsse"
)

// EncryptionMethods lists them.
var EncryptionMethods = []string{StoreKey, KMS, DualKMS}

// Encryption is how the store is asked to encrypt new objects. The zero value leaves it to the bucket.
// Only a PUT carries it: reading needs no setting.
type Encryption struct {
	Method string // defaults to KMS if there is a key
	KMSKey string
}

// CheckKey returns what is wrong with KMSKey, as the rest of a sentence that begins with its setting.
func (e Encryption) CheckKey() error {
	switch {
	case e.KMSKey != "" && e.Method == StoreKey:
		return errors.New("needs the encryption aws:kms or aws:kms:dsse, since AES256 uses the store's own key")
	case strings.ContainsFunc(e.KMSKey, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("must be the ARN or ID of a key, without spaces")
	}
	return nil
}

// Type implements encrypt.ServerSide, whose own implementations lack DualKMS.
func (e Encryption) Type() encrypt.Type {
	if e.Method == StoreKey {
		return encrypt.S3
	}
	return encrypt.KMS
}

// Marshal implements encrypt.ServerSide.
func (e Encryption) Marshal(h http.Header) {
	h.Set(encrypt.SseGenericHeader, cmp.Or(e.Method, KMS))
	if e.KMSKey != "" {
		h.Set(encrypt.SseKmsKeyID, e.KMSKey)
	}
}

func (e Encryption) putOptions() minio.PutObjectOptions {
	options := minio.PutObjectOptions{DisableContentSha256: true}
	if e != (Encryption{}) {
		options.ServerSideEncryption = e
	}
	return options
}
