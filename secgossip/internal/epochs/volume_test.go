package epochs

import (
	"testing"
	"time"
)

func TestLiarDoesNotRotateTheCluster(t *testing.T) {
	const lie = 1<<64 - 1
	for age := time.Duration(0); age <= time.Hour; age += time.Minute {
		if isDueByVolume(sumPacketCounts(1000, []uint64{lie}, age), age, rotationPacketThreshold) {
			t.Fatalf("one liar makes an epoch due after %v, before it is so by age", age)
		}
	}
	all := make([]uint64, 4095)
	for i := range all {
		all[i] = lie
	}
	if age := minVolumeAge - time.Second; isDueByVolume(sumPacketCounts(lie/2, all, age), age, rotationPacketThreshold) {
		t.Errorf("a cluster of liars makes an epoch due after %v", age)
	}
	for _, age := range []time.Duration{-time.Hour, 1<<63 - 1} {
		if got := sumPacketCounts(5, all, age); got < 5 || got > 1<<63 {
			t.Errorf("of an epoch that is %v old %d datagrams are counted: it overflows", age, got)
		}
	}
}

func TestVolumeIsCountedOverAllMembers(t *testing.T) {
	age := 20 * time.Minute
	quarter := uint64(rotationPacketThreshold / 4)
	if got := sumPacketCounts(quarter, []uint64{quarter, quarter}, age); got != 3*quarter || isDueByVolume(got, age, rotationPacketThreshold) {
		t.Errorf("three quarters of the mark: %d, or already due", got)
	}
	if got := sumPacketCounts(quarter, []uint64{quarter, quarter, quarter}, age); !isDueByVolume(got, age, rotationPacketThreshold) {
		t.Errorf("the mark of %d is reached with %d and nothing is due", uint64(rotationPacketThreshold), got)
	}
}
