package outcome

import "testing"

func TestOnlyAHeldAnswerRulesOutNotes(t *testing.T) {
	clean, noted := Outcome{Runs: 1, DroppedCount: 2}, Outcome{Runs: 1, DroppedCount: 2, HasNotes: true}
	for _, c := range []struct {
		name         string
		isHeld       bool
		stored, want Outcome
	}{
		{"held, without notes", true, clean, clean},
		{"held, with notes", true, noted, noted},
		{"plain", false, clean, noted},
	} {
		answer, err := Answer(EncodeQuestion([]ID{number(1)}), c.isHeld, lookUpIn(map[ID]Outcome{number(1): c.stored}))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DecodeWaitAnswer(answer); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, got, err, c.want)
		}
	}
	if _, err := Answer(make([]byte, 15), true, LookUpNone); err == nil {
		t.Error("a question of 15 bytes got an answer, want an error")
	}
	for _, answer := range [][]byte{nil, {0x80}, {0x81, 0x83, 0, 1, 0}} {
		if got, err := DecodeWaitAnswer(answer); err == nil {
			t.Errorf("%x: got %+v, want an error", answer, got)
		}
	}
}
