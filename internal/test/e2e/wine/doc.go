// Package wine tests the Windows build of the client under Wine, against real agents. `make wine` runs it.
package wine
