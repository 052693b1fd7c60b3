package objectstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connectors"
)

// ErrChanged means that an object is shorter than a range, or is not the version that was asked for.
var ErrChanged = errors.New("the object has changed or is too short")

// ErrDenied matches the error for valid credentials that lack a right.
var ErrDenied = errors.New("access denied")

// callersError carries an error of the caller's own function through the library.
type callersError struct{ error }

// refusal is a SetupError with the store's code.
type refusal struct {
	error
	code string
}

func (r refusal) Unwrap() error { return r.error }

func (r refusal) Is(target error) bool {
	return target == fs.ErrNotExist && r.code == minio.NoSuchKey || target == ErrDenied && r.code == minio.AccessDenied
}

// withoutURL removes a request's URL, which may be secret, from its error.
func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// responseOf returns the store's answer in an error, or the zero value.
func responseOf(err error) minio.ErrorResponse {
	r, _ := errors.AsType[minio.ErrorResponse](err)
	return r
}

// failure classifies the error of a request that needs the right to an action. It shows the store's code
// and not its text, which can quote keys and signatures.
func (b *Bucket) failure(ctx context.Context, c *connection, err error, action string) error {
	r := responseOf(err)
	own, isOwn := errors.AsType[callersError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch u, _ := errors.AsType[*url.Error](err); {
	case ctx.Err() != nil:
		return ctx.Err()
	case isOwn:
		return own.error
	case untrusted:
		return &connectors.SetupError{Problem: withoutURL(err).Error(), Fix: b.access.Wording.Untrusted}
	case u != nil && strings.Contains(u.Err.Error(), u.URL):
		return b.unreachable("the store closed the connection")
	case r.StatusCode == 0:
		return b.unreachable(withoutURL(err).Error()) // only the text: a role's missing token file is no missing object
	case r.Code == "ExpiredToken" || r.Code == "TokenRefreshRequired":
		c.signer.Expire() // a role or a catalog may have newer ones
	}
	problem := fmt.Sprintf("the store answered %d %.64s", r.StatusCode, r.Code)
	if isPassing(r) {
		return connectors.Transient(errors.New(problem))
	}
	refused := refusal{&connectors.SetupError{Problem: problem, Fix: b.remedy(r, action)}, r.Code}
	if refusesKeys(r) && c.signer.Refused() {
		return connectors.Transient(refused)
	}
	return refused
}

func refusesKeys(r minio.ErrorResponse) bool {
	return r.Code == "InvalidAccessKeyId" || r.Code == "SignatureDoesNotMatch" || r.Code == "InvalidToken"
}

func (b *Bucket) unreachable(problem string) error {
	if remedy := b.access.Wording.Unreachable; remedy != "" {
		problem += "; " + remedy
	}
	return connectors.Transient(errors.New(problem))
}

func isPassing(r minio.ErrorResponse) bool {
	switch r.Code {
	case "RequestTimeout", "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch", "ExpiredToken", "TokenRefreshRequired",
		"KMS.ThrottlingException", "ThrottlingException", // KMS has a quota of its own
		"RequestTimeTooSkewed": // a worker was frozen after signing
		return true
	}
	switch r.StatusCode {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests, 499: // a conflict is a racing PUT
		return true
	}
	return r.StatusCode >= 500 && r.StatusCode != http.StatusNotImplemented
}

func (b *Bucket) remedy(r minio.ErrorResponse, action string) string {
	w := b.access.Wording
	encryption := settingName(w.Encryption) + " and " + settingName(w.KMSKey)
	text := strings.ToLower(r.Code + " " + r.Message)
	switch {
	case r.Code == "PathStyleDomainForbidden" || r.Code == "SecondLevelDomainForbidden": // Tencent's and Alibaba's
		return fmt.Sprintf("the bucket must be addressed by host name: set %svirtual, or %s=virtual", w.Addressing, addressingVariable)
	case r.Code == minio.NoSuchBucket:
		return "create the bucket: aws s3 mb s3://" + b.name
	case refusesKeys(r):
		return "correct the access key and its secret"
	case r.StatusCode == http.StatusMovedPermanently || r.Code == minio.AuthorizationHeaderMalformed || r.Code == minio.InvalidRegion:
		if r.Region != "" {
			return fmt.Sprintf("set %s%.64s", w.Region, r.Region)
		}
		return "set " + settingName(w.Region) + " to that of the bucket"
	case r.Code == minio.NoSuchKey:
		return "restore the object"
	case r.Code == "InvalidObjectState":
		return "restore the object from its archive"
	case r.Code == "EntityTooLarge":
		return w.TooLarge
	case r.StatusCode == http.StatusForbidden && b.access.Credentials == Anonymous && b.access.Renew == nil:
		return fmt.Sprintf("the bucket %s needs a login for %s: remove %s%s, and give keys", b.name, action, w.Credentials, Anonymous)
	case strings.Contains(text, "kms:generatedatakey") || strings.Contains(text, "kms:decrypt"):
		return "allow these credentials kms:GenerateDataKey and kms:Decrypt on the KMS key of the bucket " + b.name
	case r.StatusCode == http.StatusForbidden && action == "s3:PutObject":
		return fmt.Sprintf("allow these credentials %s on the bucket %s, and kms:GenerateDataKey if it has a KMS key; if its policy demands encryption, set %s to match", action, b.name, encryption)
	case r.StatusCode == http.StatusForbidden && action == "s3:GetObject":
		return fmt.Sprintf("allow these credentials %s on the bucket %s, and kms:Decrypt if it has a KMS key", action, b.name)
	case r.StatusCode == http.StatusForbidden:
		return fmt.Sprintf("allow these credentials %s on the bucket %s", action, b.name)
	case strings.Contains(text, "kms") && action == "s3:GetObject":
		return "check that the object's KMS key exists and is enabled, and that the endpoint has https"
	case (strings.Contains(text, "kms") || strings.Contains(text, "encryption")) && action == "s3:PutObject":
		return "check " + encryption + ": the store must support the method, and a KMS key must be enabled and in the bucket's region"
	}
	return "check that the endpoint is an S3 store, and see its log messages"
}

func settingName(wording string) string { return strings.TrimRight(wording, ":= ") }
