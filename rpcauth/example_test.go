package rpcauth_test

import (
	"crypto/ed25519"
	"fmt"
	"log"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// A client signs two events. A host accepts only the event that the client's token grants.
func Example() {
	now := time.Now()
	_, rootKey, _ := ed25519.GenerateKey(nil)
	certificate := orExit(pki.NewRoot("prod", rootKey, now))
	trust := orExit(pki.ParseBundle(pki.EncodeCertificates([][]byte{certificate})))
	root := orExit(pki.NewRootAuthority(rootKey, trust))

	public, key, _ := ed25519.GenerateKey(nil)
	grants := []rpcauth.Grant{"event:deploy"}
	_, token, err := rpcauth.Mint(root, rpcauth.TokenRequest{Subject: "ci", Key: public, Grants: grants}, now)
	if err != nil {
		log.Fatal(err)
	}
	for _, name := range []string{"deploy", "reboot"} {
		signed := orExit(rpcauth.SignEvent(key, token, rpcauth.EventRequest{Cluster: trust.Cluster(), Name: name}, now))
		_, err := rpcauth.NewVerifier(trust).VerifyEvent(signed, now)
		fmt.Println(name, err == nil)
	}
	// Output:
	// deploy true
	// reboot false
}

func orExit[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}
