package main

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
)

func TestPublicCertificates(t *testing.T) {
	var names []string
	for block, rest := pem.Decode(publicCertificates()); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, certificate.Subject.CommonName)
	}
	contains(t, strings.Join(names, "\n"), "Amazon Root CA 1", "ISRG Root X1", "DigiCert Global Root G2")
}
