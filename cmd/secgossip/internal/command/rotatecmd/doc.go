// Package rotatecmd has the command pki rotate, which replaces the root key.
package rotatecmd
