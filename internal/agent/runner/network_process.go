package runner

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// networkProcess starts and stops the network process. That process uses no file before it receives link.StartConfig.
type networkProcess struct {
	host     Host
	home     homedir.Home
	homeLock *os.File
	log      logs.Log

	*Network  // nil until the process has started
	link      *link.Link
	stateDir  homedir.StateDir
	stateLock *os.File // nil if the state is in the home
}

// startProcess locks the state directory with lockDir and starts the process, unless it has started already.
func (n *networkProcess) startProcess(dir homedir.StateDir, lockDir func(homedir.Home) (*os.File, error)) (err error) {
	if n.Network != nil {
		return nil
	}
	if dir != n.home.DefaultStateDir() && n.stateLock == nil {
		if n.stateLock, err = lockDir(homedir.Home(dir)); err != nil {
			return err
		}
	}
	if n.Network, err = n.host.Spawn(n.homeLock, cmp.Or(n.stateLock, n.homeLock), n.log); err != nil {
		return fmt.Errorf("starting the network process: %w", err)
	}
	n.link, n.stateDir = link.New(n.Pipe, link.Runner), dir
	return nil
}

// stopProcess closes the link, waits for the process and releases the state directory. It kills a process that does not
// exit in time.
func (n *networkProcess) stopProcess() error {
	defer n.stateLock.Close()
	if n.Network == nil {
		return nil
	}
	// The runner removes the socket, because the network process may have lost write access to the folder.
	defer os.Remove(n.stateDir.Socket())
	_ = n.link.Close() // an error means that the other end is already closed
	exited := make(chan struct{})
	go func() {
		n.Wait()
		close(exited)
	}()
	for range 2 {
		select {
		case <-exited:
			return nil
		case <-time.After(link.CloseTimeout):
			n.Kill()
		}
	}
	return errors.New("the network process could not be killed")
}
