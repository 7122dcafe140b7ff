// Package agentlist has the list of agents that a client may call.
package agentlist
