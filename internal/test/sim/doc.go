// Package sim runs clusters of whole agents through the real command line, in virtual time, with random steps of users
// and random faults. A seed determines the whole run. README.md describes its use.
//
// The checks compare the output of commands with the facts. The facts are the steps and the runs of handlers, and never
// the knowledge of an agent. A function named check... tests a claim that must always hold. A function named verify...
// returns an error while the cluster has not recovered yet.
package sim
