package pki_test

import (
	"crypto/ed25519"
	"fmt"
	"log"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Create the root of a cluster, issue a client, and verify that client.
func Example() {
	now := time.Now()
	_, rootKey, _ := ed25519.GenerateKey(nil)
	certificate := orExit(pki.NewRoot("prod", rootKey, now))
	trust := orExit(pki.ParseBundle(pki.EncodeCertificates([][]byte{certificate})))
	root := orExit(pki.NewRootAuthority(rootKey, trust))

	public, _, _ := ed25519.GenerateKey(nil)
	issued := orExit(root.Client(pki.ClientRequest{Name: "alice", SigningKey: public}, now))
	verified := orExit(trust.VerifyCredential(issued.Credential, now))
	fmt.Println(verified.Kind, verified.Name)
	// Output: client alice
}

func orExit[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}
