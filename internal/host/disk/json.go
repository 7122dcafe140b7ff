package disk

import (
	"encoding/json"
	"os"
)

// WriteJSON is like Write, for the JSON encoding of value.
func WriteJSON(path string, value any) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return Write(path, content)
}

// ReadJSON decodes a file into value. It follows links and has no size limit, so the folder must be trusted.
func ReadJSON(path string, value any) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, value)
}
