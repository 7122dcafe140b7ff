package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// addLineNumber adds the line number to an error that package json has returned for content.
func addLineNumber(err error, content []byte) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w", findLine(content, int(syntax.Offset)), err)
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("line %d: %w", findLine(content, int(mismatch.Offset)), err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		end := len(bytes.TrimRight(content, " \t\r\n"))
		return fmt.Errorf("%w in line %d: a closing brace or quote is missing", err, findLine(content, end))
	}
	return err
}

// findLine returns the line number of the last byte before offset.
func findLine(content []byte, offset int) int {
	return 1 + bytes.Count(content[:min(max(offset-1, 0), len(content))], []byte("\n"))
}
