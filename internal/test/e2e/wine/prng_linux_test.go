package wine

import (
	"debug/pe"
	"encoding/binary"
)

// prngLibrary returns a bcryptprimitives.dll for Wine 8, which lacks that library. The Go runtime needs its function
// ProcessPrng. The library has no code, and forwards that function to RtlGenRandom, which has the same arguments.
// See the chapter "The .edata Section" of Microsoft's "PE Format".
func prngLibrary() (file []byte) {
	const page, base = 0x1000, 0x1000 // size and address of the only section
	const name, target = "ProcessPrng\x00", "advapi32.SystemFunction036\x00"
	const tables, texts = base + 40, base + 52
	exports := []uint32{
		0, 0, 0, texts, 1, 1, 1, tables, tables + 4, tables + 8, // directory with one function
		texts + uint32(len(name)), texts, 0, // tables of addresses, names and ordinals
	}
	optional := pe.OptionalHeader64{
		Magic: 0x20b, ImageBase: 0x180000000, SectionAlignment: page, FileAlignment: page, MajorSubsystemVersion: 6,
		SizeOfImage: 2 * page, SizeOfHeaders: page, Subsystem: pe.IMAGE_SUBSYSTEM_WINDOWS_CUI, NumberOfRvaAndSizes: 16,
		DllCharacteristics: pe.IMAGE_DLLCHARACTERISTICS_NX_COMPAT,
	}
	optional.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_EXPORT] = pe.DataDirectory{VirtualAddress: base, Size: page}
	header := pe.FileHeader{
		Machine: pe.IMAGE_FILE_MACHINE_AMD64, NumberOfSections: 1, SizeOfOptionalHeader: uint16(binary.Size(optional)),
		Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE | pe.IMAGE_FILE_DLL,
	}
	section := pe.SectionHeader32{
		Name: [8]byte{'.', 'e', 'd', 'a', 't', 'a'}, VirtualSize: page, VirtualAddress: base, SizeOfRawData: page,
		PointerToRawData: page, Characteristics: pe.IMAGE_SCN_CNT_INITIALIZED_DATA | pe.IMAGE_SCN_MEM_READ,
	}
	addPage := func(parts ...any) {
		for _, part := range parts {
			file, _ = binary.Append(file, binary.LittleEndian, part) // all parts have a fixed size
		}
		file = append(file, make([]byte, page-len(file)%page)...)
	}
	addPage([60]byte{'M', 'Z'}, uint32(64), [4]byte{'P', 'E'}, header, optional, section)
	addPage(exports, []byte(name+target))
	return file
}
