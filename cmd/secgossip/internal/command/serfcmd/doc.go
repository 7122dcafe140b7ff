// Package serfcmd has Serf's command line, and the commands import-serf, serf-proxy, reachability and rtt.
package serfcmd
