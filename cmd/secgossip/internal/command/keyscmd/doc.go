// Package keyscmd has the commands for gossip keys: keys and keygen.
package keyscmd
