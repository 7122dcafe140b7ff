package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// All agents of a cluster stop after an hour, and stay stopped for a day. Another cluster is removed from Prometheus.
func TestNoAgentAlertLastsThroughTheOutage(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip(err)
	}
	alerts, err := filepath.Abs("../../../packaging/monitoring/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	tests := fmt.Sprintf(`rule_files: [%q]
evaluation_interval: 1m
tests:
- interval: 1m
  input_series:
  - {series: 'secgossip_build_info{job="demo", instance="web-1"}', values: '1x60 _x1500'}
  - {series: 'up{job="demo", instance="web-1"}', values: '1x60 0x1500'}
  - {series: 'secgossip_build_info{job="removed", instance="web-1"}', values: '1x5'}
  - {series: 'up{job="removed", instance="web-1"}', values: '1x5'}
  promql_expr_test:
`, alerts)
	for _, minutes := range []int{20, 55, 70, 1400} {
		tests += fmt.Sprintf(`  - expr: count(ALERTS{alertname="SecgossipNoAgent", alertstate="firing"})
    eval_time: %dm
    exp_samples: [{labels: '{}', value: 1}]
`, 60+minutes)
	}
	file := filepath.Join(t.TempDir(), "tests.yml")
	if err := os.WriteFile(file, []byte(tests), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("the alert ends during the outage: %v\n%s", err, out)
	}
}
