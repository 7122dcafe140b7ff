// Package startup has the first settings of a new host, and the start of its service.
package startup
