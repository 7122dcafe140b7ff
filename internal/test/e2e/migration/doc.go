// Package migration tests that typical Serf handlers, commands and settings work with a secgossip agent.
package migration
