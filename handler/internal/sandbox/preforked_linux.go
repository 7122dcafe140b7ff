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

// spareCheckInterval is how often a waiting shim is checked while there are no events. It
// keeps what the host has unmounted busy for no longer than that.
const spareCheckInterval = 10 * time.Second

// spareShim holds a shim that was started before its run: it has confined itself and
// waits for its job. Starting and confining a shim takes most of the time between an
// event and the program's first instruction.
//
// Like every shim it is used once. The caller starts the next one when a run is over and
// nothing else is left to do. A run that finds none starts a shim of its own, so there are
// never more shims than runs at once.
type spareShim struct {
	mu         sync.Mutex
	shim       *shim // nil: none
	isStarting bool
	isClosed   bool

	cleanup sync.WaitGroup // discarded shims; add to it only under mu, and not once over is set
}

// Prefork starts a shim for the next run unless one is waiting. If that fails nothing is
// lost: the next run starts its own, and reports the reason if there still is one. The
// caller must also call Watch, which ends the shim.
func (c *Confinement) Prefork() {
	if c.spare.claimStart() {
		c.spare.set(c.tryPrefork())
	}
}

// Preforked returns the process id of the shim that waits for the next run; 0: none
// does.
func (c *Confinement) Preforked() (pid int) {
	c.spare.mu.Lock()
	defer c.spare.mu.Unlock()
	if c.spare.shim == nil {
		return 0
	}
	return c.spare.shim.pid
}

// tryPrefork starts a shim that waits for its job. It returns nil if that fails.
func (c *Confinement) tryPrefork() *shim {
	s, err := c.startSpareShim()
	if err != nil {
		c.logger.Debug("pre-forked shim not started", "err", err)
		return nil
	}
	return s
}

// claimStart reports whether the caller is to start a shim, and must then call set.
func (p *spareShim) claimStart() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shim != nil || p.isStarting || p.isClosed {
		return false
	}
	p.isStarting = true
	return true
}

// set stores the shim that begin or lend asked for. It may be nil.
func (p *spareShim) set(s *shim) {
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
		v.close()
		return nil, err
	}
	s.view = v
	if err := s.startShim(p.executable()); err != nil {
		s.endShim()
		return nil, err
	}
	return s, nil
}

// takeShim hands the waiting shim over to the caller. It returns nil if there is none, or if
// a shim started now for this program would see something different.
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

// endInBackground ends a shim in the background, so that no event waits for that.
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

// borrow takes the waiting shim out for a moment; the caller must call set. It returns nil
// if there is none.
func (p *spareShim) borrow() *shim {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.shim
	if s != nil {
		p.shim, p.isStarting = nil, true
	}
	return s
}

// endPreforking ends the waiting shim. No other can be started afterwards.
func (p *spareShim) endPreforking() {
	p.mu.Lock()
	s := p.shim
	p.shim, p.isClosed = nil, true
	p.mu.Unlock()
	s.endShim()
	p.cleanup.Wait()
}

// Watch replaces the waiting shim when it is outdated, and ends it when ctx ends.
func (c *Confinement) Watch(ctx context.Context) {
	defer func() {
		c.spare.endPreforking()
		if err := c.dyingGroups.remove(); err != nil {
			c.logger.Warn("cgroup of a run left behind", "err", err)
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

// refreshSpareShim replaces a waiting shim that is outdated.
func (c *Confinement) refreshSpareShim() {
	s := c.spare.borrow()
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
	c.spare.set(s)
}

// isUpToDate reports whether a waiting shim is as good as new: it is alive, has reported no
// problem, and neither the host nor its scratch directory has changed.
func (s *shim) isUpToDate(p *program) bool {
	conn, err := s.pipes.control.agentEnd.SyscallConn()
	if err != nil {
		return false
	}
	now, err := s.c.newView(p.executable())
	if err != nil {
		return false
	}
	defer now.close()
	silent := false
	err = conn.Control(func(control uintptr) { silent = s.view.isUnchanged(int(control)) })
	return err == nil && silent && now.uname == s.view.uname && slices.Equal(now.files, s.view.files) && s.dir.isUntouched()
}

// hostView is a snapshot of everything on the host that a shim builds its confinement on.
// That of a waiting shim is from before its start.
type hostView struct {
	mounts int // descriptor of the mount list, which reports changes
	uname  unix.Utsname
	files  []fileIdentity
}

// fileIdentity identifies a file or folder, so that a replacement with the same name is noticed.
// For folders whose entries were allowed one by one, it also shows whether entries or
// access rights changed. It does not use the time of the last status change: every start
// of an agent sets owner and mode of its home, mostly to what they were.
type fileIdentity struct {
	dev, ino       uint64
	modTime        unix.Timespec
	mode, uid, gid uint32
}

// errNoView says that the host did not answer in time.
var errNoView = errors.New("a path that the handler may use does not answer, or an earlier look at one")

// newView takes a snapshot within answerTime. On a file system whose server is gone that
// can block for ever, so it runs in the background, and the next call waits for the
// previous one to end: there is at most one at a time.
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
	v.add(&stat, false)
	looked, late := make(chan error), make(chan struct{})
	go func() {
		err := c.fillView(v)
		<-c.viewSlot
		select {
		case looked <- err:
		case <-late:
			v.close()
		}
	}()
	select {
	case err := <-looked:
		if err != nil {
			v.close()
			return nil, err
		}
		return v, nil
	case <-patience.C:
		close(late)
		return nil, errNoView
	}
}

func (v *hostView) add(stat *unix.Stat_t, entries bool) {
	s := fileIdentity{dev: uint64(stat.Dev), ino: stat.Ino}
	if entries {
		s.modTime, s.mode, s.uid, s.gid = stat.Mtim, stat.Mode, stat.Uid, stat.Gid
	}
	v.files = append(v.files, s)
}

// fillView notes the mounts and every path that restrictFiles makes rules of.
func (c *Confinement) fillView(v *hostView) (err error) {
	if v.mounts, err = unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return err
	}
	if err := unix.Uname(&v.uname); err != nil {
		return err
	}
	var stat unix.Stat_t
	for _, path := range c.writable {
		fd, err := openWritable(path)
		if err != nil {
			return err
		}
		err = unix.Fstat(fd, &stat)
		unix.Close(fd)
		if err != nil {
			return err
		}
		v.add(&stat, false)
	}
	for _, path := range c.roots() {
		if err := unix.Stat(path, &stat); err != nil {
			stat = unix.Stat_t{} // It may be missing.
		}
		v.add(&stat, false)
	}
	for _, path := range c.private {
		for path != "/" {
			path = filepath.Dir(path)
			if err := unix.Stat(path, &stat); err != nil {
				stat = unix.Stat_t{} // It may be missing.
			}
			v.add(&stat, true)
		}
	}
	return nil
}

// isUnchanged reports whether no mount has changed, the shim is alive and has written nothing but
// that it is confined. What it has written stays in the socket for the run. The kernel reports
// a changed mount once, so a shim for which this was false is not asked again.
func (v *hostView) isUnchanged(control int) bool {
	events := []unix.PollFd{{Fd: int32(v.mounts), Events: unix.POLLPRI}, {Fd: int32(control)}} // of the latter, that it was hung up
	if n, err := poll(events, 0); err != nil || n != 0 {
		return false
	}
	said := make([]byte, len(confinedMark)+1)
	n, _, err := unix.Recvfrom(control, said, unix.MSG_PEEK|unix.MSG_DONTWAIT)
	return err == unix.EAGAIN || err == nil && string(said[:n]) == confinedMark
}

func (v *hostView) close() {
	if v != nil {
		unix.Close(v.mounts) // -1 if there is none
	}
}
