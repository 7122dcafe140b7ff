// Package newroot has the prompts, the output and the warnings that commands share while the root key is replaced.
package newroot
