// Package cli has what all commands share: the streams and global flags in Env, the home, the connection to an agent,
// and output.
package cli
