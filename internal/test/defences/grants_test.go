package defences

// grantRemovals are the removals for the parts of a report that a client may not read.
var grantRemovals = []removal{
	{
		id: "L15", effect: "a client asks about any name",
		file: "rpcauth/report_grant.go", test: "TestQuestionNeedsTheGrantForItsName",
		old: "token.RequireValueRead(findGrantedName(name)); err != nil",
		new: "token.RequireValueRead(findGrantedName(name)); false",
	},
	{
		id: "L15", effect: "any client lists the runs of a job",
		file: "rpcauth/query.go", test: "TestQueriesAboutAJobNeedItsGrant",
		old: "return requireQuestionGrant(token, payload)",
		new: "return nil",
	},
	{
		id: "L15", effect: "any signed query reads the runs of any name",
		file: "internal/agent/runner/report.go", test: "TestOnlyTheQueryForANameReturnsItsOutput",
		old: "!question.IsReport(q.Name)",
		new: "false",
	},
	{
		id: "L15", effect: "an id reveals the jobs, reasons and output of another name",
		file: "internal/agent/runner/report.go", test: "TestReportShowsOnlyWhatTheGrantsAllow",
		old: "rd.mayReadName(record.Name)",
		new: "true",
	},
	{
		id: "L15", effect: "a client reads the runs for other names",
		file: "internal/agent/runner/report_runs.go", test: "TestHistoryShowsOnlyWhatTheGrantsAllow",
		old: "isReadable := rd.mayReadName(",
		new: "isReadable := true || rd.mayReadName(",
	},
	{
		id: "L15", effect: "a list names the values of other names",
		file: "internal/agent/runner/report_runs.go", test: "TestHistoryShowsOnlyWhatTheGrantsAllow",
		old: " && rd.mayReadName(filter.Name)",
		new: "",
	},
	{
		id: "L15", effect: "a dismissal names the values of other names",
		file: "internal/agent/runner/dismiss.go", test: "TestDismissalNamesTheValueThatStillWarns",
		old: " || !rd.mayReadName(value.event.Name)",
		new: "",
	},
	{
		id: "L15", effect: "the name of a job reveals the output for its events",
		file: "internal/agent/runner/report_output.go", test: "TestOutputOfAnotherNameStaysHidden",
		old: "case run.Event.Name != name, ",
		new: "case ",
	},
	{
		id: "L15", effect: "a list has the payloads of other clients",
		file: "internal/agent/runner/report_runs.go", test: "TestPayloadNeedsItsKeyOrMonitorOrAValue",
		old: "case !rd.mayReadText(run):",
		new: "case false:",
	},
	{
		id: "L15", effect: "the output of a run has the payload of another client",
		file: "internal/agent/runner/report_output.go", test: "TestPayloadNeedsItsKeyOrMonitorOrAValue",
		old: "if !rd.mayReadText(run) {",
		new: "if false {",
	},
	{
		id: "L15", effect: "the progress of a name has the payload of another client",
		file: "internal/agent/runner/report.go", test: "TestPayloadNeedsItsKeyOrMonitorOrAValue",
		old: "r.hideTexts(report.Value, rd)",
		new: "",
	},
	{
		id: "L15", effect: "the reason of an unset value quotes the payload of another client",
		file: "internal/agent/runner/report_grants.go", test: "TestPayloadNeedsItsKeyOrMonitorOrAValue",
		old: `progress.Reason = ""`,
		new: "",
	},
	{
		id: "L15", effect: "each client counts as the client of an event",
		file: "internal/agent/runner/report_grants.go", test: "TestOnlyItsOwnClientReadsARefusal",
		old: "bytes.Equal(run.Event.ClientKey, rd.token.Key)",
		new: "true",
	},
	{
		id: "L15", effect: "an event grant reads all output",
		file: "internal/agent/runner/report_grants.go", test: "TestReportShowsOnlyWhatTheGrantsAllow",
		old: "rd.canMonitor() || run.ShowsOutput",
		new: "rd.canMonitor() || true",
	},
	{
		id: "L15", effect: "a rollout overrides a later event whose text is hidden",
		file: "client/rollout_checks.go", test: "TestOnlyALaterTextOvertakesARollout",
		old: "case isHidden:",
		new: "case isHidden && false:",
	},
	{
		id: "L15", effect: "a warning shows the address in an event to all hosts",
		file: "handler/internal/warning/failed.go", test: "TestWarningNamesAnArgumentOnlyIfItIsAChoice",
		old: "slices.Contains(j.Choices, run.Argument)",
		new: `run.Argument != ""`,
	},
}
