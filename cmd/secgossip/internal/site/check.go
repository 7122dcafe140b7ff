package site

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// buildView returns a folder with the settings, the programs and the signers that the home will have after the changes.
// In the settings of the view, each path into a folder of the home leads into the view.
func (s staging) buildView(changes []change) (view string, _ error) {
	view = s.pathOf("view")
	names, err := listFiles(s.home)
	if err != nil {
		return "", err
	}
	main := filepath.Base(settings.MainConfigPath(homedir.Home(s.home)))
	sources := make(map[string]string)
	for _, name := range append(names, main) {
		sources[name] = filepath.Join(s.home, name)
	}
	for n, c := range changes {
		sources[c.Name] = s.newPath(n)
		if c.Sum == "" || c.Name == fileRecord {
			delete(sources, c.Name)
		}
	}
	var paths []string
	for _, folder := range folders {
		if err := os.MkdirAll(filepath.Join(view, folder), folderMode); err != nil {
			return "", err
		}
		paths = append(paths, filepath.Join(s.home, folder)+"/", filepath.Join(view, folder)+"/")
	}
	intoView := strings.NewReplacer(paths...)
	for name, source := range sources {
		link := os.Symlink
		if filepath.Dir(source) == s.pathOf("") {
			link = os.Link // an error would name the target of a symbolic link
		}
		if name == main || path.Dir(name) == folderSettings {
			if text, err := settings.ReadTrusted(source); err == nil { // otherwise the check finds the error
				text = []byte(intoView.Replace(string(text)))
				link = func(_, to string) error { return os.WriteFile(to, text, dataMode) }
			}
		}
		if err := link(source, filepath.Join(view, name)); err != nil {
			return "", err
		}
	}
	return view, nil
}

// checkView checks a view like `agent --check`, and adds its findings to the report. It returns the handlers that the
// agent will have, with their programs in the home.
func checkView(home, view string, report *Report) []handler.Spec {
	outOfView := strings.NewReplacer(view, home).Replace
	formerValues, _ := settings.NewFiles(homedir.Home(home), nil).Read() // the changes may correct a mistake
	former, _ := formerValues.Parse()
	former, _ = former.WithFolderHandlers(settings.ListFolder(homedir.Home(home)))

	files, programs := settings.NewFiles(homedir.Home(view), nil), settings.ListFolder(homedir.Home(view))
	values, badFile := files.Read()
	next, badValues := values.Parse()
	if _, isPartial := errors.AsType[*settings.Mistakes](badFile); badFile != nil && !isPartial {
		report.Mistakes = outOfView(badFile.Error())
		return nil
	}
	found := agent.FindStagedProblems(homedir.Home(home), next, programs, errors.Join(
		badFile, files.CheckMisnamedFiles(), values.CheckFilters(), badValues, next.CheckFolderEntries(programs)))
	if next.Unlock == former.Unlock && next.StateDir == former.StateDir && next.Keyring == former.Keyring {
		found.Home = nil // the secret that unlocks the keys may exist only inside the service
	}
	mistakes := errors.Join(found.Settings, found.Limits, next.AddFileAndLine(found.Addresses), found.Home,
		next.AddFileAndLine(found.Handlers))
	if mistakes != nil {
		report.Mistakes = outOfView(mistakes.Error())
		return nil
	}

	notes := next.ListAdvice(programs)
	next, skipped := next.WithFolderHandlers(programs)
	for _, file := range skipped {
		if !file.MayBeIntended {
			notes = append(notes, file.String())
		}
	}
	for _, warning := range found.SignerWarnings {
		notes = append(notes, fmt.Sprintf("signers: %v; %s", warning, problem.FixOf(warning)))
	}
	for _, note := range notes {
		report.Notes = append(report.Notes, outOfView(note))
	}
	report.Restart = next.KeysNeedingRestart(former)
	for i, spec := range next.Handlers {
		next.Handlers[i].Program = outOfView(spec.Program)
	}
	reportLostSigners(former.Handlers, next.Handlers, report)
	return next.Handlers
}

// reportLostSigners adds the handlers that lose the setting signers, or whose file of signers is missing.
func reportLostSigners(former, next []handler.Spec, report *Report) {
	for _, spec := range next {
		wasProtected := slices.ContainsFunc(former, func(f handler.Spec) bool {
			return f.Settings.Signers != "" && (f.Program == spec.Program || titleOf(f) == titleOf(spec))
		})
		if spec.Settings.Signers == "" {
			if wasProtected {
				report.LostSigners = append(report.LostSigners, titleOf(spec))
			}
		} else if _, err := os.Stat(spec.Settings.Signers); err != nil {
			report.Notes = append(report.Notes,
				fmt.Sprintf("%q refuses every client, because its file of signers is missing", titleOf(spec)))
		}
	}
}

func titleOf(spec handler.Spec) string { return handler.Stats{Spec: spec}.Title() }
