package network

import (
	"encoding/binary"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// The test runs the filter in a BPF interpreter, because the running kernel has no system call above
// lastKnownCall.
func TestCallsThatAreNewerThanTheBuildAreRefused(t *testing.T) {
	const arch, unknown = unix.AUDIT_ARCH_X86_64, unix.SECCOMP_RET_ERRNO | int(unix.ENOSYS)
	var program []bpf.Instruction
	for _, i := range callFilter(arch, deniedCalls) {
		program = append(program, bpf.RawInstruction{Op: i.Code, Jt: i.Jt, Jf: i.Jf, K: i.K}.Disassemble())
	}
	machine, err := bpf.NewVM(program)
	if err != nil {
		t.Fatal(err)
	}
	for number, want := range map[uint32]int{
		lastKnownCall:           unix.SECCOMP_RET_ALLOW,
		lastKnownCall + 1:       unknown,
		1<<30 | unix.SYS_EXECVE: unknown, // x32 ABI
	} {
		data := make([]byte, dataArguments)
		binary.BigEndian.PutUint32(data[dataNumber:], number) // the interpreter is big-endian
		binary.BigEndian.PutUint32(data[dataArch:], arch)
		if got, err := machine.Run(data); got != want {
			t.Errorf("call %d: the verdict is %#x (%v), want %#x", number, got, err, want)
		}
	}
}
