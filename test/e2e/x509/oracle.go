// Prints the verdict of Go's crypto/x509 on each chain that it reads as JSON: "ok", or the error, one per line.
//
// Negative serial numbers are accepted, as by the Go version that Consul 1.16.4 is built with.
//
//go:debug x509negativeserial=1
package main

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"time"
)

type request struct {
	Chain, Anchors [][]byte
	Name, Usage    string
	Now            int64
}

var usages = map[string]x509.ExtKeyUsage{
	"server": x509.ExtKeyUsageServerAuth,
	"client": x509.ExtKeyUsageClientAuth,
	"any":    x509.ExtKeyUsageAny,
}

func verify(r request) error {
	options := x509.VerifyOptions{
		Roots:         x509.NewCertPool(),
		Intermediates: x509.NewCertPool(),
		DNSName:       r.Name,
		KeyUsages:     []x509.ExtKeyUsage{usages[r.Usage]},
		CurrentTime:   time.UnixMilli(r.Now).UTC(),
	}
	for _, der := range r.Anchors {
		// Like CertPool.AppendCertsFromPEM, which skips what it cannot parse.
		if anchor, err := x509.ParseCertificate(der); err == nil {
			options.Roots.AddCert(anchor)
		}
	}
	var leaf *x509.Certificate
	for _, der := range r.Chain {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if leaf == nil {
			leaf = certificate
		} else {
			options.Intermediates.AddCert(certificate)
		}
	}
	_, err := leaf.Verify(options)
	return err
}

func main() {
	var requests []request
	if err := json.NewDecoder(os.Stdin).Decode(&requests); err != nil {
		panic(err)
	}
	for _, r := range requests {
		verdict := "ok"
		if err := verify(r); err != nil {
			verdict = err.Error()
		}
		line, _ := json.Marshal(verdict)
		fmt.Println(string(line))
	}
}
