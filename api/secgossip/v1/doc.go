// Package secgossipv1 is the RPC contract between an agent and its operators.
//
// The file agent.proto defines the service and its messages. The Go code is generated from it and committed,
// so that a build needs no generator. After you change agent.proto, run this at the top of the repository:
//
//	go generate ./api/...
//
// The command lints the contract and regenerates the Go code. It needs no installed tools. The first run builds
// buf, which takes a minute or two.
package secgossipv1

//go:generate go -C ../.. tool -modfile=../tools/buf/go.mod buf lint
//go:generate go -C ../.. tool -modfile=../tools/buf/go.mod buf generate
