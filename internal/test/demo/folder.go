package main

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// grantedFile is the file that handler.sh writes. It is the only file of the demo outside its folder.
const grantedFile = "/tmp/mem.txt"

// handlerScript is written for Serf and runs here unchanged.
//
//go:embed handler.sh
var handlerScript string

// reportScript is a second handler, which records its node, its user and the payload. It writes its line in
// one call, so that a reader never sees a partial line. %s is the output folder.
const reportScript = `#!/bin/sh
payload=$(cat)
printf '%%s: as uid %%s, read "%%s"\n' "$SERF_SELF_NAME" "$(id -u)" "$payload" >> %s/"$SERF_SELF_NAME".txt
`

// folder holds the files of a demo: a lab, and the file that handler.sh writes.
type folder struct {
	*lab.Lab
	writableDir string
}

// newFolder creates the lab, and at the path granted the file that handler.sh writes. That file must not exist. If
// newFolder fails, it removes the files that it has created.
func newFolder(bin, granted string) (f *folder, err error) {
	handlers, err := lab.HandlerAccount()
	if err != nil {
		return nil, err
	}
	if err := handlers.Create(granted); err != nil {
		if errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("%s exists, and handler.sh would write to it: move it away first; nothing was changed", granted)
		}
		return nil, err
	}
	f = &folder{writableDir: granted}
	if f.Lab, err = lab.New(bin, "demo"); err != nil {
		return nil, errors.Join(err, os.Remove(granted))
	}
	err = errors.Join(
		f.WriteProgram("handler.sh", handlerScript),
		f.WriteProgram("deploy.sh", deployScript),
		f.WriteProgram("tell.sh", fmt.Sprintf(reportScript, f.PathOf("output"))),
	)
	if err != nil {
		return nil, errors.Join(err, f.removeFolders())
	}
	return f, nil
}

// removeFolders removes all files of the demo.
func (f *folder) removeFolders() error { return errors.Join(f.Remove(), os.Remove(f.writableDir)) }
