// Package eventcmd has the commands for events, queries and values: event, query, set, get, unset and handlers. It also
// has the commands that a handler calls: respond and action.
package eventcmd
