package main

import (
	"encoding/pem"

	roots "golang.org/x/crypto/x509roots/fallback/bundle"
)

// certificatesPath is one of the files in which Go looks for CAs. It is outside /etc/ssl/certs, which
// Go always reads too, so that SSL_CERT_FILE can narrow the trust to a private CA.
const certificatesPath = "etc/ssl/cert.pem"

const certificatesNotice = `# Mozilla's root certificates, under the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/
# Their source is certdata.txt of NSS, by way of the module golang.org/x/crypto/x509roots/fallback.
`

// publicCertificates returns the public CAs as PEM. They come from a module rather than from
// this machine, so that the image is reproducible.
func publicCertificates() []byte {
	text := []byte(certificatesNotice)
	for root := range roots.Roots() {
		if root.Constraint == nil { // PEM cannot say that a CA is distrusted from some date on
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
