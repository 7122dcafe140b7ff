package sandbox

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// spareCheckInterval is how often an idle pre-forked shim is checked. It also limits how long such a shim
// keeps an unmounted file system busy.
const spareCheckInterval = 10 * time.Second

// spareShim holds a pre-forked shim, which has already confined itself and waits for its job. This saves most
// of the time between an event and the start of the program.
//
// Each shim serves one run. The caller pre-forks the next shim when the handler is idle. A run that finds no
// spare starts its own shim.
type spareShim struct {
	mu         sync.Mutex
	shim       *shim // nil if no shim waits
	isStarting bool
	isClosed   bool

	cleanup sync.WaitGroup // tracks discarded shims; add only under mu and before isClosed is set
}

// Prefork starts a shim for the next run, unless a shim is already waiting. It ignores a failure, because the
// next run then starts its own shim and reports the error. The caller must also call Watch, which ends the
// shim.
func (c *Confinement) Prefork() {
	if c.spareShim.claimStart() {
		c.spareShim.setShim(c.tryPrefork())
	}
}

// Preforked returns the pid of the pre-forked shim, or 0 if there is none.
func (c *Confinement) Preforked() (pid int) {
	c.spareShim.mu.Lock()
	defer c.spareShim.mu.Unlock()
	if c.spareShim.shim == nil {
		return 0
	}
	return c.spareShim.shim.pid
}

// tryPrefork starts a shim that waits for its job. It returns nil if that fails.
func (c *Confinement) tryPrefork() *shim {
	s, err := c.startSpareShim()
	if err != nil {
		c.logger.Debug("cannot pre-fork a shim", "err", err)
		return nil
	}
	return s
}

// claimStart reports whether the caller should start a shim. If it returns true, the caller must call set
// afterwards.
func (p *spareShim) claimStart() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shim != nil || p.isStarting || p.isClosed {
		return false
	}
	p.isStarting = true
	return true
}

// setShim stores s as the spare after claimStart or borrow. s may be nil. After endPreforking, set ends s
// instead.
func (p *spareShim) setShim(s *shim) {
	p.mu.Lock()
	p.isStarting = false
	over := p.isClosed
	if !over {
		p.shim = s
	}
	p.mu.Unlock()
	if over {
		s.endShim()
	}
}

func (c *Confinement) startSpareShim() (*shim, error) {
	p, err := openProgram(c.path, c.agentUID)
	if err != nil {
		return nil, err
	}
	defer p.close()
	v, err := c.newView(p.executable()) // before the shim starts, so that no later change is missed
	if err != nil {
		return nil, err
	}
	s, err := c.newShim()
	if err != nil {
		v.closeView()
		return nil, err
	}
	s.view = v
	if err := s.startShim(p.executable()); err != nil {
		s.endShim()
		return nil, err
	}
	return s, nil
}

// takeShim removes and returns the waiting shim. It returns nil if there is none. It discards an outdated
// shim and returns nil, too.
func (p *spareShim) takeShim(program *program) *shim {
	p.mu.Lock()
	s := p.shim
	p.shim = nil
	p.mu.Unlock()
	if s == nil || s.isUpToDate(program) {
		return s
	}
	p.endInBackground(s)
	return nil
}

// endInBackground ends a shim in a goroutine, so that no event has to wait.
func (p *spareShim) endInBackground(s *shim) {
	p.mu.Lock()
	over := p.isClosed
	if !over {
		p.cleanup.Go(s.endShim)
	}
	p.mu.Unlock()
	if over {
		s.endShim()
	}
}

// borrow removes the waiting shim temporarily, or returns nil. After a non-nil result, the caller must call
// set.
func (p *spareShim) borrow() *shim {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.shim
	if s != nil {
		p.shim, p.isStarting = nil, true
	}
	return s
}

// endPreforking ends the waiting shim and prevents further pre-forking.
func (p *spareShim) endPreforking() {
	p.mu.Lock()
	s := p.shim
	p.shim, p.isClosed = nil, true
	p.mu.Unlock()
	s.endShim()
	p.cleanup.Wait()
}

// Watch periodically replaces an outdated pre-forked shim. When ctx ends, it ends the shim and returns.
func (c *Confinement) Watch(ctx context.Context) {
	defer func() {
		c.spareShim.endPreforking()
		if err := c.dyingGroups.remove(); err != nil {
			c.logger.Warn("cannot remove the cgroup of a run", "err", err)
		}
	}()
	tick := time.NewTicker(spareCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = c.dyingGroups.remove()
			c.refreshSpareShim()
		case <-ctx.Done():
			return
		}
	}
}

// refreshSpareShim replaces the pre-forked shim if it is outdated.
func (c *Confinement) refreshSpareShim() {
	s := c.spareShim.borrow()
	if s == nil {
		return
	}
	fresh := false
	if p, err := openProgram(c.path, c.agentUID); err == nil {
		fresh = s.isUpToDate(p)
		p.close()
	}
	if !fresh {
		s.endShim()
		s = c.tryPrefork()
	}
	c.spareShim.setShim(s)
}

// isUpToDate reports whether a pre-forked shim is equivalent to a new shim for p. The shim must be alive and
// free of errors, and the host and the scratch directory must be unchanged.
func (s *shim) isUpToDate(p *program) bool {
	conn, err := s.pipes.control.agentEnd.SyscallConn()
	if err != nil {
		return false
	}
	now, err := s.c.newView(p.executable())
	if err != nil {
		return false
	}
	defer now.closeView()
	silent := false
	err = conn.Control(func(control uintptr) { silent = s.view.isUnchanged(int(control)) })
	return err == nil && silent && now.uname == s.view.uname && slices.Equal(now.files, s.view.files) && s.dir.isUntouched()
}

// hostView is a snapshot of the host state on which a shim's confinement depends. A pre-forked shim keeps the
// view from before its start.
type hostView struct {
	mounts int // descriptor of /proc/self/mountinfo; poll reports changes
	uname  unix.Utsname
	files  []fileIdentity
}

// fileIdentity identifies a file or folder, so that a replacement under the same name is detected. For the
// parents of private paths, it also detects changed entries and permissions. It omits ctime, because each
// startup of an agent sets the owner and mode of its home again.
type fileIdentity struct {
	dev, ino       uint64
	modTime        unix.Timespec
	mode, uid, gid uint32
}

// errNoView is returned if the file system did not answer within answerTime.
var errNoView = errors.New("a file system that the handler uses does not respond")

// newView takes a snapshot of the host, or returns errNoView after answerTime. A network file system without
// a server can block forever, so a goroutine does the work. At most one such goroutine exists at a time.
func (c *Confinement) newView(executed *os.File) (*hostView, error) {
	patience := time.NewTimer(answerTime)
	defer patience.Stop()
	select {
	case c.viewSlot <- struct{}{}:
	case <-patience.C:
		return nil, errNoView
	}
	v := new(hostView)
	var stat unix.Stat_t
	if err := unix.Fstat(int(executed.Fd()), &stat); err != nil {
		<-c.viewSlot
		return nil, err
	}
	v.addFile(&stat, false)
	looked, late := make(chan error), make(chan struct{})
	go func() {
		err := c.fillView(v)
		<-c.viewSlot
		select {
		case looked <- err:
		case <-late:
			v.closeView()
		}
	}()
	select {
	case err := <-looked:
		if err != nil {
			v.closeView()
			return nil, err
		}
		return v, nil
	case <-patience.C:
		close(late)
		return nil, errNoView
	}
}

func (v *hostView) addFile(stat *unix.Stat_t, entries bool) {
	s := fileIdentity{dev: uint64(stat.Dev), ino: stat.Ino}
	if entries {
		s.modTime, s.mode, s.uid, s.gid = stat.Mtim, stat.Mode, stat.Uid, stat.Gid
	}
	v.files = append(v.files, s)
}

// fillView records the mounts, the host name, and each path for which restrictFiles creates rules.
func (c *Confinement) fillView(v *hostView) (err error) {
	if v.mounts, err = unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return err
	}
	if err := unix.Uname(&v.uname); err != nil {
		return err
	}
	writable, err := c.writablePaths()
	if err != nil {
		return err
	}
	var stat unix.Stat_t
	for _, path := range writable {
		fd, err := openWritable(path)
		if err != nil {
			return err
		}
		err = unix.Fstat(fd, &stat)
		unix.Close(fd)
		if err != nil {
			return err
		}
		v.addFile(&stat, false)
	}
	for _, path := range c.roots() {
		if err := unix.Stat(path, &stat); err != nil {
			stat = unix.Stat_t{} // the path may be missing
		}
		v.addFile(&stat, false)
	}
	for _, path := range c.privatePaths {
		for path != "/" {
			path = filepath.Dir(path)
			if err := unix.Stat(path, &stat); err != nil {
				stat = unix.Stat_t{} // the path may be missing
			}
			v.addFile(&stat, true)
		}
	}
	return nil
}

// isUnchanged reports whether the mounts are unchanged, the shim is alive, and the shim has written at most
// confinedMark. It only peeks at the control socket. The kernel reports a mount change only once, so the
// caller must discard the shim after a false result.
func (v *hostView) isUnchanged(control int) bool {
	events := []unix.PollFd{{Fd: int32(v.mounts), Events: unix.POLLPRI}, {Fd: int32(control)}} // for control, only a hangup
	if n, err := poll(events, 0); err != nil || n != 0 {
		return false
	}
	said := make([]byte, len(confinedMark)+1)
	n, _, err := unix.Recvfrom(control, said, unix.MSG_PEEK|unix.MSG_DONTWAIT)
	return err == unix.EAGAIN || err == nil && string(said[:n]) == confinedMark
}

func (v *hostView) closeView() {
	if v != nil {
		unix.Close(v.mounts) // harmless if it is -1
	}
}
