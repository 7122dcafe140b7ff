// Package eventcmd has the commands that run handlers: event, query, set, get, unset and handlers. It also has the
// commands that a handler calls: respond and action.
package eventcmd
