package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

func newBackupCmd(e *env) *cobra.Command {
	var passphrase newPassphraseFlags
	var unlock homedir.Unlock
	cmd := &cobra.Command{
		Use:     "backup FILE",
		Short:   "Back up this host to one encrypted file",
		Example: "  secgossip backup web-1.backup",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: e.withHome(func(cmd *cobra.Command, args []string, home homedir.Home) (err error) {
			out := args[0]
			if _, err := os.Lstat(out); out != "-" && err == nil {
				return problem.New(fmt.Errorf("%s: %w", out, os.ErrExist),
					"a backup is never overwritten: name another file")
			}
			if err := passphrase.checkFlags(home); err != nil {
				return err
			}
			if home.HasRoot() && passphrase.fileToCreate != "" {
				return problem.New(
					fmt.Errorf("%w: a backup with the root key needs the passphrase of that key", errUsage),
					"replace --create-passphrase-file with --passphrase-file")
			}
			order := homedir.BackupOptions{WorkFactor: e.workFactor}
			if order.Unlock, order.StateDir, err = keySourceOf(home, unlock); err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			if home.HasRoot() {
				order.Passphrase, err = e.passphrase(ctx, passphrase.file, "Passphrase of the root key: ")
			} else {
				order.Passphrase, err = e.obtainNewPassphrase(ctx, passphrase, "Passphrase for the backup: ")
			}
			if err != nil {
				return err
			}
			defer clear(order.Passphrase)
			sealed, err := home.Backup(order, time.Now())
			if err != nil {
				return err
			}
			if out == "-" {
				_, err := e.stdout.Write(sealed)
				return err
			}
			if err := homedir.WriteBackup(out, sealed); err != nil {
				return err
			}
			e.recordChange("a backup was written to %s", out)
			return e.printResult(map[string]any{"out": out, "root": home.HasRoot()}, func(w io.Writer) {
				fmt.Fprintf(w, "The backup of %s is in %s. Keep it and its passphrase in two places: anyone who has both controls this host", home, out)
				if home.HasRoot() {
					fmt.Fprint(w, " and the cluster.\n")
					return
				}
				fmt.Fprint(w, ".\nThe root key is not on this host, so it is not in the backup. Keep another backup that has it.\n")
			})
		}),
	}
	unlockFlags(cmd, &unlock)
	passphrase.addFlags(cmd.Flags(), "passphrase-file", "read the passphrase from `FILE`, - for stdin (default: ask)")
	return cmd
}

func newRestoreCmd(e *env) *cobra.Command {
	var passphraseFile string
	var onlyRoot bool
	cmd := &cobra.Command{
		Use:     "restore FILE",
		Short:   "Restore a host from its backup",
		Example: "  secgossip restore web-1.backup",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: e.withHome(func(cmd *cobra.Command, args []string, home homedir.Home) (err error) {
			if !onlyRoot {
				if err := home.CheckVacant(); err != nil {
					return err // fail before the passphrase prompt
				}
			}
			order := homedir.RestoreOptions{Source: e.stdin}
			if args[0] != "-" {
				file, err := os.Open(args[0])
				if err != nil {
					return fmt.Errorf("%w: %w", errUsage, err)
				}
				defer file.Close()
				order.Source = file
			} else if passphraseFile == "" || passphraseFile == "-" {
				return fmt.Errorf("%w: with the backup on stdin, pass its passphrase in a file with --passphrase-file",
					errUsage)
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			if order.Passphrase, err = e.passphrase(ctx, passphraseFile, "Passphrase of the backup: "); err != nil {
				return err
			}
			defer clear(order.Passphrase)
			order.Source = contextReader{ctx, order.Source}
			if onlyRoot {
				return e.restoreRoot(ctx, home, order)
			}
			return e.restoreHome(ctx, home, order)
		}),
	}
	flags := cmd.Flags()
	flags.BoolVar(&onlyRoot, "root", false, "restore only the root key, into the existing home")
	flags.StringVar(&passphraseFile, "passphrase-file", "",
		"read the passphrase from `FILE`, - for stdin (default: ask)")
	return cmd
}

func (e *env) restoreHome(ctx context.Context, home homedir.Home, order homedir.RestoreOptions) error {
	restored, err := home.Restore(ctx, order, time.Now())
	if err != nil {
		return err
	}
	e.recordChange("the home %s was restored", home)
	view := map[string]any{
		"home": string(home), "cluster": restored.Cluster, "node": restored.Node,
		"made": restored.CreatedAt, "root": restored.Root,
		"renewed": append([]string{}, restored.RenewedCertificates...),
	}
	var own restoredSettings
	var missing *missingSettings
	if restored.Node != "" {
		own = readRestoredSettings(home)
		if missing = e.findMissingSettings(ctx, string(restored.Node), own); missing != nil {
			view["missing"] = missing
		}
	}
	// Later commands must call the restored host. --rpc-addr only named the host to compare settings with.
	e.rpcAddr = ""
	return e.printResult(view, func(w io.Writer) {
		fmt.Fprintf(w, "%s is restored to its state at %s, in cluster %s.\n",
			home, formatDate(restored.CreatedAt), restored.Cluster)
		if len(restored.RenewedCertificates) > 0 {
			fmt.Fprintf(w, "Renewed: %s.\n", strings.Join(restored.RenewedCertificates, ", "))
		}
		if restored.HasExpiredIssuer {
			fmt.Fprintln(w, "Its certificates have expired, and this backup lacks the root key to renew them. Restore a backup that has the root key.")
		}
		if restored.Opener != "" {
			fmt.Fprintf(w, "Its keys open with %s: set unlock-passphrase-file or unlock-identity-file, or put the file at the path in config.yaml.\n", restored.Opener)
		}
		if advertised, err := settings.ReadAdvertise(home); err == nil && len(advertised) > 0 {
			fmt.Fprintf(w,
				"Its advertised address is %s. If this host has another address, correct `advertise` in %s first.\n",
				safeText(strings.Join(advertised, ", ")), filepath.Join(string(home), "config.yaml"))
		}
		if restored.Node != "" {
			own.writeSettings(w)
			missing.writeComparison(w)
			fmt.Fprint(w, e.hint("Evictions and bans since then are not in the backup: it learns them from the first "+
				"member that it meets. If no other host is left,\nrepeat them once its agent runs: {}, also for "+
				"clients.\n", problem.Here("secgossip evict NAME")))
			fmt.Fprint(w, new(agentSetup).startText(home))
		}
	})
}

func (e *env) restoreRoot(ctx context.Context, home homedir.Home, order homedir.RestoreOptions) error {
	release, err := home.LockRoot(ctx)
	if err != nil {
		return err
	}
	defer release()
	if err := home.RestoreRoot(order); err != nil {
		return err
	}
	e.recordChange("the root was put into %s", home)
	return e.printResult(map[string]string{"home": string(home)}, func(w io.Writer) {
		fmt.Fprintf(w, "The cluster's root is in %s/ca. Make keepers with it, and remove it then.\n", home)
	})
}
