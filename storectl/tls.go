package main

import (
	"crypto/tls"
	"errors"

	"github.com/rocketstore/rocketstore/replica"
)

// trustFlag is the value of --tls-trust.
type trustFlag struct {
	file   string
	config *tls.Config // nil without the flag
}

// String implements pflag.Value.
func (f *trustFlag) String() string { return f.file }

// Type implements pflag.Value.
func (f *trustFlag) Type() string { return "string" }

// Set implements pflag.Value.
func (f *trustFlag) Set(file string) (err error) {
	if file == "" {
		return errors.New("want a PEM file")
	}
	f.file = file
	f.config, err = (&replica.CertificateFiles{TrustFile: file}).ClientConfig()
	return err
}
