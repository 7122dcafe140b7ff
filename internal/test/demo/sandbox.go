package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	// keyFile decrypts the keeper's other keys. Like ownedFile, it is relative to the demo's folder.
	keyFile = keeper + "/node/unlock.key"
	// ownedFile belongs to the handlers' user, so only the sandbox can prevent a write.
	ownedFile = "notes.txt"

	snoopProgram = "snoop.sh"

	// snoopScript prints the name of a file only if the access fails. It never prints the key. %s is the demo's folder.
	snoopScript = `#!/bin/sh
cd "%s" || exit
cat ` + keyFile + ` >/dev/null
echo changed | tee -a ` + ownedFile + ` >/dev/null
`
)

// showSandbox shows that a handler can neither read its host's key file nor write to a file that its user owns.
func showSandbox(ctx context.Context, n *narrator, c *cluster) error {
	status, err := c.readHandlerStatus(ctx, c.nodes[0], snoopProgram)
	if err != nil {
		return err
	}
	if slices.Contains(status.Missing, "files") {
		n.beginStep("Skipped: this machine cannot keep a handler away from files, because the",
			`sandbox layer "files" is missing here.`)
		return nil
	}
	// Both files must exist, because the script would also fail for a missing file.
	if _, err := os.Stat(c.PathOf(keyFile)); err != nil {
		return err
	}
	if err := c.Handlers.Create(c.PathOf(ownedFile)); err != nil {
		return err
	}

	n.beginStep("The operator, a client with all grants, starts a handler whose sandbox lets",
		"it neither read its host's key file nor write to a file that its user owns.")
	attempt, err := c.showCommand(ctx, n, keeper, "event --output --node "+keeper+" snoop", exitFailure)
	if err != nil {
		return err
	}
	if err := c.checkAccessDenied(attempt); err != nil {
		return err
	}
	n.printLine("This error is the expected result.")
	return nil
}

// checkAccessDenied returns an error unless snoopScript has failed on both files, and ownedFile is still empty.
func (c *cluster) checkAccessDenied(attempt result) error {
	output := strings.Join(attempt.handlerLines(), "\n")
	for _, file := range []string{keyFile, ownedFile} {
		if !strings.Contains(output, file) {
			return fmt.Errorf("the handler printed %q, expected an error for %s", output, file)
		}
	}
	content, err := os.ReadFile(c.PathOf(ownedFile))
	if err != nil {
		return err
	}
	if len(content) > 0 {
		return fmt.Errorf("the handler wrote %q to %s", content, ownedFile)
	}
	return nil
}
