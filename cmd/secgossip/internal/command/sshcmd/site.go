package sshcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/install"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
)

// NewSite holds the hosts of a new cluster with their files and packages. It takes the steps of `install` and `apply`
// for `init`.
type NewSite struct {
	choice   hostChoice
	contents site.Contents
	packages *install.Packages // nil if the hosts already have the program

	machines map[string]site.Host // the visited hosts, by via.Machine.ID
}

// ReadNewSite reads a host list. It refuses a line with a key, because that line describes an existing member.
func ReadNewSite(path string) (*NewSite, error) {
	s := &NewSite{machines: make(map[string]site.Host)}
	if err := s.choice.readList(path); err != nil {
		return nil, err
	}
	for _, host := range s.Hosts() {
		if host.Key != "" {
			return nil, problem.New(
				fmt.Errorf("%w: %s: a host of a new cluster has no key yet", session.ErrUsage, host.Place),
				`remove "={}" from that line`, host.Key)
		}
	}
	return s, nil
}

// Hosts returns the lines that have a login, in their order. The result is never empty.
func (s *NewSite) Hosts() []site.Host { return s.choice.hosts }

// LoginOf returns the login for a line of a new cluster's list.
func LoginOf(host site.Host) via.Login {
	return via.Login{Destination: host.Login, Label: host.Label()}
}

// ReadFiles reads and checks the folders of all hosts. It also finds the packages, unless packagesPath is empty.
func (s *NewSite) ReadFiles(e *cli.Env, packagesPath string) (err error) {
	if s.contents, err = s.choice.loadFolders(e, ""); err != nil {
		return err
	}
	if packagesPath == "" {
		return nil
	}
	packages, err := findPackages(packagesPath)
	s.packages = &packages
	return err
}

// PrepareHost installs the package, if any, and returns an error unless the host can join a new cluster. It changes
// nothing on a host that has an identity or has no systemd.
func (s *NewSite) PrepareHost(ctx context.Context, e *cli.Env, host site.Host) error {
	login := LoginOf(host)
	machine, err := via.Inspect(ctx, login, &e.Prompter)
	if err != nil {
		return err
	}
	if !machine.HasSystemd {
		return problem.New(fmt.Errorf("%s does not run systemd", host.Login),
			"remove it from the host list, and add it later with {}",
			problem.Here("secgossip invite {1} --via {2}", host.Node, host.Login))
	}
	if earlier, isListed := s.machines[machine.ID]; isListed {
		return problem.New(fmt.Errorf("%s is the same machine as %s (%s)", host.Login, earlier.Node, earlier.Login),
			"correct or remove one of the two lines in the host list")
	}
	s.machines[machine.ID] = host
	if s.packages == nil && !machine.HasService {
		return problem.New(errors.New("the secgossip service is not installed on "+host.Login),
			"to install it, add the --install flag with the folder of the packages, as in --install bin/packages")
	}
	if s.packages != nil {
		result, err := s.installOnNewHost(ctx, e, host, login)
		if err != nil {
			return err
		}
		reportInstalled(e, host.Label(), result)
		if result.Version == e.Version {
			return nil // this version fits, and another login may cost a sudo prompt
		}
	}
	return e.WithLogin(ctx, login, func(_ context.Context, laptop via.Laptop) error {
		if laptop.Membership.Node != "" {
			return via.NewIdentityError(host.Login)
		}
		return s.CheckProgram(laptop, host)
	})
}

func (s *NewSite) installOnNewHost(
	ctx context.Context, e *cli.Env, host site.Host, login via.Login,
) (install.Result, error) {
	shell, err := via.OpenShell(ctx, login, &e.Prompter)
	if err != nil {
		return install.Result{}, err
	}
	defer shell.Close()
	hasIdentity, err := install.HasIdentity(shell)
	if err != nil {
		return install.Result{}, err
	}
	if hasIdentity {
		return install.Result{}, via.NewIdentityError(host.Login)
	}
	return installInShell(ctx, e, host, install.Host{Shell: shell}, *s.packages)
}

// CheckProgram returns an error if the program on a host is too old for the files of that host.
func (s *NewSite) CheckProgram(laptop via.Laptop, host site.Host) error {
	return laptop.CheckCanApply(site.Order{Files: s.contents.ListFiles(host)})
}

// ApplyFiles copies the files of a host that has joined. Unlike `apply`, it does not list the new files.
func (s *NewSite) ApplyFiles(ctx context.Context, e *cli.Env, host site.Host) error {
	_, got, err := applyOnHost(ctx, e, host, LoginOf(host), s.contents, site.Order{})
	if errors.Is(err, via.ErrNoLogin) {
		return fmt.Errorf("%w%.0w", err, session.ErrNotReached) // the exit code of `apply` for a skipped host
	}
	if err != nil {
		return err
	}
	result := describeApplied(got, site.Order{})
	got.New = nil
	listChanges(e, host.Label(), got, site.Order{})
	e.PrintText("%s: %s", host.Label(), result)
	return nil
}
