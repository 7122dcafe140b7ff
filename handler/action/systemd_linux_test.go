package action

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// hangUntil makes the questions with these names time out until a time.
func (h *fakeHost) hangUntil(end time.Time, questions ...string) {
	h.intercept = func(ctx context.Context, question string) error {
		if slices.Contains(questions, question) && time.Now().Before(end) {
			<-ctx.Done()
			return errors.New("signal: killed")
		}
		return nil
	}
}

func expectBoot(t *testing.T, report Report, boot *pendingBoot) {
	t.Helper()
	if boot == nil || !slices.Equal(boot.Services, []string{"app.service"}) {
		t.Errorf("got %+v and %+v, expected a pending boot with app.service", report, boot)
	}
}

func TestLateAnswerDoesNotHideAShutdown(t *testing.T) {
	for _, question := range []string{"list-units", "is-system-running", "show"} {
		runInVirtualTime(t, question, func(t *testing.T, h *fakeHost) {
			h.action.Timeout = 30 * time.Second
			h.hangUntil(time.Now().Add(90*time.Second), question)
			report, boot := h.runCommand(h.shutDown)
			expectBoot(t, report, boot)
		})
	}
	runInVirtualTime(t, "each answer takes 15 s", func(t *testing.T, h *fakeHost) {
		h.intercept = func(ctx context.Context, _ string) error {
			retry.Sleep(ctx, 15*time.Second)
			return ctx.Err()
		}
		expectProblem(t, "a good reboot", h.reboot(nil), "")
		expectProblem(t, "a bad reboot", h.reboot(withApp(always(restarting))), appIsDown)
	})
	runInVirtualTime(t, "daemon-reexec", func(t *testing.T, h *fakeHost) {
		report, boot := h.runCommand(func() {
			h.shutDown()
			h.intercept = func(context.Context, string) error {
				if time.Since(h.shutdownAt) < 3*time.Second {
					return errors.New("exit status 1")
				}
				return nil
			}
		})
		expectBoot(t, report, boot)
	})
	runInVirtualTime(t, "logind", func(t *testing.T, h *fakeHost) {
		h.hangUntil(time.Now().Add(10*time.Second), "busctl")
		report, boot := h.runCommand(func() { h.isDelaying, h.shutdownAt = true, time.Now().Add(time.Minute) })
		expectBoot(t, report, boot)
	})
}

func TestSilentSystemdLeavesTheResultUnknown(t *testing.T) {
	silence := func(h *fakeHost, questions ...string) { h.hangUntil(time.Now().Add(24*time.Hour), questions...) }
	for name, run := range map[string]func(*fakeHost) Report{
		"all the time": func(h *fakeHost) Report {
			silence(h, "list-units", "is-system-running", "show")
			return h.runWithoutReboot()
		},
		"after the command": func(h *fakeHost) Report {
			silence(h, "is-system-running")
			return h.runWithoutReboot()
		},
		"before a reboot": func(h *fakeHost) Report {
			silence(h, "list-units")
			report, _ := h.runCommand(h.shutDown)
			return report
		},
		"after the boot": func(h *fakeHost) Report {
			_, boot := h.runCommand(h.shutDown)
			h.bootWith(nil)
			silence(h, "is-system-running")
			return h.action.awaitBoot(h.t.Context(), nil, h.newSystemd(), *boot)
		},
	} {
		runInVirtualTime(t, name, func(t *testing.T, h *fakeHost) {
			begin := time.Now()
			got := run(h)
			if got.Ending != Unknown || !strings.Contains(got.Outcome.Problem, "systemd has not answered") {
				t.Errorf("got %+v, expected an unknown result", got)
			}
			if waited := time.Since(begin); (waited - maxSilence).Abs() > firstQuestionTimeout {
				t.Errorf("the run has taken %v, expected %v", waited, maxSilence)
			}
		})
	}
	runInVirtualTime(t, "only before a command without a reboot", func(t *testing.T, h *fakeHost) {
		silence(h, "list-units")
		expectProblem(t, "the run", h.runWithoutReboot(), "")
	})
}

func TestSilentOrMissingLogindFailsNoRun(t *testing.T) {
	for name, err := range map[string]error{"no busctl": exec.ErrNotFound, "no D-Bus": errors.New("exit status 1")} {
		runInVirtualTime(t, name, func(t *testing.T, h *fakeHost) {
			h.intercept = func(_ context.Context, question string) error {
				if question == "busctl" {
					return err
				}
				return nil
			}
			report := h.runWithoutReboot()
			expectProblem(t, "the run", report, "")
			if waited := time.Since(h.bootEnd); waited != 0 || len(report.Output) > 0 {
				t.Errorf("got the note %q after %v, expected no note and no wait", report.Output, waited)
			}
		})
	}
	runInVirtualTime(t, "silent", func(t *testing.T, h *fakeHost) {
		h.action.Timeout = 10 * time.Second
		h.hangUntil(time.Now().Add(24*time.Hour), "busctl")
		report := h.runWithoutReboot()
		expectProblem(t, "the run", report, "")
		if waited := time.Since(h.bootEnd); waited > maxLogindSilence+time.Second ||
			!strings.Contains(string(report.Output), "logind did not answer") {
			t.Errorf("got the note %q after %v, expected a note after %v", report.Output, waited, maxLogindSilence)
		}
		expectProblem(t, "a reboot", h.reboot(withApp(always(restarting))), "its boot has not finished")
	})
}

func formatServices(services []serviceProperties) string {
	var text strings.Builder
	for _, service := range services {
		for name, value := range service {
			text.WriteString(name + "=" + value + "\n")
		}
		text.WriteString("\n")
	}
	return text.String()
}

func checkServicesRoundTrip(t *testing.T, services []serviceProperties) {
	t.Helper()
	if got := parseServices(formatServices(services)); !slices.EqualFunc(got, services, maps.Equal) {
		t.Errorf("got %q, expected %q", got, services)
	}
}

func TestServicePropertiesSurviveParsing(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	values := []string{"", "active", "a.socket b.timer", "x=y"}
	for range 100 {
		services := make([]serviceProperties, random.IntN(4))
		for i := range services {
			services[i] = make(serviceProperties)
			for name := range strings.SplitSeq(servicePropertyNames, ",") {
				services[i][name] = values[random.IntN(len(values))]
			}
		}
		checkServicesRoundTrip(t, services)
	}
}

func FuzzParseServices(f *testing.F) {
	f.Add("ActiveState=active\nTriggeredBy=\n\nActiveState=failed")
	f.Fuzz(func(t *testing.T, output string) { checkServicesRoundTrip(t, parseServices(output)) })
}
