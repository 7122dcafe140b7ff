// Package pkiflag has the flags for keys and passphrases, and the checks of names, roles, grants and lifetimes.
package pkiflag
