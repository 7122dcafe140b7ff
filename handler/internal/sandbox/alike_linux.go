package sandbox

import (
	"path/filepath"
	"reflect"
)

// TakeSelfTest has c use what the self-test of another confinement found, and reports whether it may:
// both confine the same way, and their programs lie in one folder and are both scripts or both not.
func (c *Confinement) TakeSelfTest(tested *Confinement) bool {
	if !reflect.DeepEqual(c.selfTestKey(), tested.selfTestKey()) {
		return false
	}
	c.isolation, c.sharesProcesses, c.isolationProblem = tested.isolation, tested.sharesProcesses, tested.isolationProblem
	return true
}

// selfTestKey returns all that a self-test depends on.
func (c *Confinement) selfTestKey() any {
	isScript := false
	if p, err := openProgram(c.path, c.agentUID); err == nil {
		isScript = p.shebang != nil
		p.close()
	}
	return []any{
		filepath.Dir(c.path), isScript, c.isReduced, c.readable, c.account, c.agentUID, c.writable, c.private, c.scratchRoot,
		c.landlock, c.canDropAll, c.newGroup == nil, c.filterCalls, c.permissions,
	}
}
