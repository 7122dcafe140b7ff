package problem

// Problems with clocks.
var (
	ClockWrong = declare(Declaration{
		Code: "clock-wrong", Severity: Critical, Kind: Clock, Key: "clock",
		Text:  "the clock of this host is wrong: the clocks of most members are {1} ahead of it",
		Cause: "the clock is not synchronized",
		Fix:   Do("set the clock of that host: {}", Here("timedatectl set-ntp true")),
	})
	ClocksDiffer = declare(Declaration{
		Code: "clocks-differ", Severity: Critical, Kind: Clock, IsUnshared: true,
		Text:  "clocks differ, and most of them do not agree with this agent's",
		Cause: "the clocks of some hosts are not synchronized",
		Fix:   Do("set the clocks; {} shows how many were compared", Here("secgossip info")),
	})
	ClockIsolates = declare(Declaration{
		Code: "clock-isolates", Severity: Critical, Kind: Clock, Key: "untimely", IsUnshared: true,
		Text:  "members do not reach this host because clocks differ: theirs are {1} ahead of it",
		Cause: "the clock of this host is wrong, or the clocks of the other hosts are",
		Fix: Do("set the clock of this host: {}. If it is right, set the clocks of the other hosts",
			Here("timedatectl set-ntp true")),
	})
	MemberClockWrong = declare(Declaration{
		Code: "member-clock-wrong", Severity: Critical, Kind: Clock, Key: "clock of {1}", IsUnshared: true,
		Text: "the clock of a node is wrong: {1} is {2} ahead of this host",
		Fix:  Do("set the clock of that host: {}", Here("timedatectl set-ntp true")),
	})
)

// Problems with the network of a host.
var (
	TCPBlocked = declare(Declaration{
		Code: "tcp-blocked", Severity: Warning, Kind: Network, Key: "tcp",
		Text:  "no member can open a TCP connection to this host at {1}",
		Cause: "a firewall, or port mapping that does not lead here",
		Fix: Do("open port {2}, TCP and UDP, in the firewall of this host; behind port mapping, " +
			"forward both and set the public address with --advertise"),
	})
	UDPBlocked = declare(Declaration{
		Code: "udp-blocked", Severity: Warning, Kind: Network, Key: "udp",
		Text:  "no UDP packet of the other members reaches this host at {1}",
		Cause: "a firewall, or port mapping that forwards only TCP",
		Fix:   TCPBlocked.Fix,
	})
	UDPOutBlocked = declare(Declaration{
		Code: "udp-out-blocked", Severity: Warning, Kind: Network,
		Text:  "no UDP packet of this host reaches another member: all traffic uses TCP, which is slower",
		Cause: "a firewall drops UDP, or a link on the path drops packets of 1,244 bytes",
		Fix:   Do("let UDP through the firewalls between this host and the others, from and to port {1}"),
	})
	NoCommonAddressFamily = UDPOutBlocked.withWording(Declaration{
		Cause: "this host and the others have no address family in common, IPv4 or IPv6",
		Fix:   Do("make the hosts that have IPv4 and IPv6 listen on both: `bind: \"[::]:{1}\"` in their settings"),
	})
	NotJoined = declare(Declaration{
		Code: "not-joined", Severity: Warning,
		Text:  "no member answered yet: {1}",
		Cause: "{1}",
		Fix: Do("start the agent there, open its port, TCP and UDP, or correct `join` and `retry-join` in " +
			"the settings of this host"),
	})
	AddressMissing = declare(Declaration{
		Code: "address-missing", Severity: Warning,
		Text:  "the address {1} ({2}) is not on this host: it does not accept connections there",
		Cause: "it does not accept connections there",
		Fix:   Do("bring its network up, or correct the setting and restart the agent"),
	})
	CannotListen = declare(Declaration{
		Code: "cannot-listen", Severity: Warning,
		Text:  "the agent does not accept connections at {1} ({2}): {3}",
		Cause: "{3}",
		Fix:   Do("stop the program that has the port, or correct the setting and restart the agent"),
	})
	MetricsFolderMissing = CannotListen.withWording(Declaration{
		Text:  "the agent serves no metrics, because the folder of {1} ({2}) was missing at its start",
		Cause: "the confined agent has no access to a new folder",
		Fix:   Do("create the folder, or correct the setting, and run {}", Here("systemctl restart secgossip")),
	})
)

// Problems with the files and the settings of a host.
var (
	FilesUnwritable = declare(Declaration{
		Code: "disk-unwritable", Severity: Critical, Kind: Disk, Key: "files",
		Text:  "files cannot be written: {1}",
		Cause: "the disk of this host is full or read-only",
		Fix:   Do("{2}; the agent retries every few seconds"),
	})
	AuditUnwritable = declare(Declaration{
		Code: "audit-unwritable", Severity: Warning,
		Text:  "the audit log cannot be written: {1}",
		Cause: "{1}",
		Fix:   Do("{2}; the agent retries every second"),
	})
	CertificateUnwritable = declare(Declaration{
		Code: "cert-unwritable", Severity: Warning,
		Text:  "the certificate of this node cannot be written: {1}",
		Cause: "{1}",
		Fix:   Do("{2}; the agent retries every 10 s"),
	})
	RootMissed = declare(Declaration{
		Code: "root-missed", Severity: Critical, Kind: Keys,
		Text:  "keeper {1} was absent when the root key was replaced, so clients refuse it",
		Cause: "the new root key has signed only the issuing keys of the keepers that answered",
		Fix: Do("renew its issuing key from the machine with the root key: {}",
			OnRoot("secgossip pki issue node {1} --role keeper --out - | ssh root@HOST secgossip enroll --start")),
	})
	LocalGroupMissing = declare(Declaration{
		Code: "local-group", Severity: Warning,
		Text:  "local-group: {1}",
		Cause: "{1}",
		Fix:   Do("create the group; or name a group that this host has, and restart the agent"),
	})
	NotInLocalGroup = LocalGroupMissing.withWording(Declaration{
		Text:  "local-group: the agent's user is not a member of this group",
		Cause: "the agent's user is not a member of this group",
		Fix:   Do("add the user to the group, and restart the agent"),
	})
	NestedHome = declare(Declaration{
		Code: "nested-home", Severity: Warning,
		Text: "another home was copied into this one, as {1}, and is not used",
		Fix: Do("if it should replace this home, stop the agent and swap the two; otherwise remove it, " +
			"because it contains keys"),
	})
	ReloadNeeded = declare(Declaration{
		Code: "reload-needed", Severity: Warning,
		Text:  "{1}",
		Cause: "the settings were changed, and the agent still uses the old settings",
		Fix:   Do("{2}"),
	})
	RestartNeeded = declare(Declaration{
		Code: "restart-needed", Severity: Advice,
		Text:  "changed settings need a restart: {1}",
		Cause: "they were changed, and a reload cannot apply them",
		Fix:   Here("systemctl restart secgossip"),
	})
	FileSkipped = declare(Declaration{
		Code: "file-skipped", Severity: Advice,
		Text:  "{1}",
		Cause: "the agent skips this file",
		Fix:   Do("{2}"),
	})
)

// Secrets that have leaked or could leak. The texts have no paths, because other hosts receive them.
var (
	RootOnHost = declare(Declaration{
		Code: "root-on-host", Severity: Advice, Kind: Security,
		Text:  "the key of the cluster's root is on this host, where an attacker who controls the host can take it",
		Cause: "`secgossip init` makes the root where the first agent runs",
		Fix:   Do("{} writes it to an encrypted file, to keep elsewhere", Here("secgossip pki move-root root.backup")),
	})
	RootBackupOnHost = RootOnHost.withWording(Declaration{
		Text: "a backup with the cluster's root, or its passphrase, is still on this host",
		Fix: Do(
			"store the backup and its passphrase file offline in different places, and delete both from this host"),
	})
	InvitationReused = declare(Declaration{
		Code: "invitation-reused", Severity: Warning,
		Text: "the invitation of {1} was used by a second host, {2}, which got nothing",
		Fix: Do("if {1} is not the host that you invited, {}, and invite it again. If it is, do nothing: "+
			"this warning ends after a day",
			Here("secgossip evict {1}")),
	})
	InvitationExhausted = InvitationReused.withWording(Declaration{
		Text: "{1} has served all its hosts, {2}, and {3} at {4} got nothing",
		Fix: Do("check {}, and evict the hosts that are not yours. Then invite this host. "+
			"This warning ends then, or after a day",
			Here("secgossip members")),
	})
)

// Problems that a command finds in the answers of an agent.
var (
	ClientEnds = declare(Declaration{
		Code: "client-ends", Severity: Warning, Kind: Certificates,
		Text:  "client {1}, which runs this command, expires at {2}",
		Cause: "it has reached no keeper since its renewal was due, or its files cannot be written",
		Fix: Do("make sure that a keeper runs and that client/ in the home is writable, "+
			"so that the client is renewed. Or, on a keeper, {}; then replace client/ here with DIR/client",
			OnKeeper("secgossip pki issue client {1} --grant GRANT --out DIR")),
	})
	OldAgent = declare(Declaration{
		Code: "old-agent", Severity: Advice,
		Text:  "the agent has an earlier version, which does not list all problems",
		Cause: "secgossip was upgraded here, and not on the host of that agent",
		Fix:   Do("upgrade secgossip there, and restart the agent"),
	})
	HeldBack = declare(Declaration{
		Code: "held-back", Severity: Advice,
		Text: "{1}",
		Fix:  Do("{2}"),
	})
	MoreProblems = declare(Declaration{
		Code: "more-problems", Severity: Warning,
		Text: "{1} more problems",
		Fix:  Do("{} shows them", Here("secgossip status")),
	})
	// Failed stands for each error that has no declaration of its own.
	Failed = declare(Declaration{Code: "failed", Severity: Critical})
	// Unknown stands for all codes that this version does not declare. They come from other versions, or from
	// programs that use the Go library.
	Unknown = declare(Declaration{Code: "unknown", Severity: Critical})
)
