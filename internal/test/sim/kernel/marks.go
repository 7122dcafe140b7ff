//go:build linux

package kernel

// isBlockReached has an entry for each block of the product. It is global, because the marked code has no reference to
// the simulator.
var isBlockReached [1 << 16]bool

// MarkBlock records that a block has run. Only a simulator from `build -marks` calls it.
func MarkBlock(number uint16) { isBlockReached[number] = true }

// ListReachedBlocks returns the numbers that MarkBlock has recorded.
func ListReachedBlocks() (numbers []int) {
	for number, isReached := range isBlockReached {
		if isReached {
			numbers = append(numbers, number)
		}
	}
	return numbers
}
