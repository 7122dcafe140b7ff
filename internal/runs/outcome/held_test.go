package outcome

import "testing"

func TestOnlyAHeldAnswerRulesOutNotes(t *testing.T) {
	var b Book
	clean, noted := Outcome{Runs: 1, DroppedCount: 2}, Outcome{Runs: 1, DroppedCount: 2, HasNotes: true}
	for _, c := range []struct {
		name         string
		answer       func([]byte) ([]byte, error)
		stored, want Outcome
	}{
		{"held, without notes", b.AnswerHeld, clean, clean},
		{"held, with notes", b.AnswerHeld, noted, noted},
		{"plain", b.Answer, clean, noted},
	} {
		b.Change(number(1), func(o *Outcome) { *o = c.stored })
		answer, err := c.answer(EncodeQuestion([]ID{number(1)}))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DecodeWaitAnswer(answer); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, got, err, c.want)
		}
	}
	if _, err := b.AnswerHeld(make([]byte, 15)); err == nil {
		t.Error("a question of 15 bytes got an answer, want an error")
	}
	for _, answer := range [][]byte{nil, {0x80}, {0x81, 0x83, 0, 1, 0}} {
		if got, err := DecodeWaitAnswer(answer); err == nil {
			t.Errorf("%x: got %+v, want an error", answer, got)
		}
	}
}
