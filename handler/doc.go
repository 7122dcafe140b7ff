// Package handler runs an operator's programs in a sandbox when cluster events occur.
//
// Most programs start at package client, which calls an agent, or at package home, which makes them a member.
//
// A handler is a program or command line that starts once for each matching event. Handlers come only from the agent's
// own settings, never from the network. [Spec] describes how to name a handler, [Event] describes its input and output,
// and [Settings] describes its sandbox. docs/reference/handlers.md is the guide for authors of handlers.
//
// The main type is [Runner]. [New] checks all programs and settings, tests the sandbox and reports all
// problems at once. [Runner.Dispatch] queues an event for each matching handler and never waits for a run.
// The callbacks in [Config] report results and answers to queries. [Runner.Reload] replaces the handlers, and
// [Runner.Close] stops them.
//
// Each run starts in a shim, a small process that confines itself and then executes the program. The shim may
// be a new instance of the calling program, so main must call [ShimMain] first. Handlers run only on Linux.
package handler
