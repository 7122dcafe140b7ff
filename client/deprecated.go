package client

// Asking is the former name of QueryCallbacks.
//
// Deprecated: use QueryCallbacks.
type Asking = QueryCallbacks

// OfHost is the former name of OpenSocket.
//
// Deprecated: use OpenSocket.
func OfHost(socket string) *Client { return OpenSocket(socket) }
