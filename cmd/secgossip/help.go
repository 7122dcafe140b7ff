package main

import (
	"embed"

	"github.com/spf13/cobra"
)

// helpFiles holds the long description of each command, in a file with the name of its manual page.
//
//go:embed help
var helpFiles embed.FS

// useHelpFiles makes the help of every command show its long description. The description is read only for the help,
// so that other calls do not pay for it at startup.
func useHelpFiles(root *cobra.Command) {
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if text := readDescription(cmd); text != "" {
			cmd.Long = text
		}
		printHelp(cmd, args)
	})
}

// readDescription returns the long description of cmd, or "" if the command has no file in helpFiles.
func readDescription(cmd *cobra.Command) string {
	text, _ := helpFiles.ReadFile("help/" + pageName(cmd) + ".txt") // only a missing file causes an error
	return string(text)
}
