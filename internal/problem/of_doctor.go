package problem

// Errors at the start of an agent. The error gives the text, and doctor builds the fix from the state of the host.
var (
	SettingsInvalid = declare(Declaration{
		Code: "settings-invalid", Severity: Critical,
		Cause: "the settings contain a mistake",
	})
	NotSetUp = declare(Declaration{
		Code: "not-set-up", Severity: Critical,
		Cause: "this host was not set up, or not all of its files were copied",
	})
	HomeMixed = declare(Declaration{
		Code: "home-damaged", Severity: Critical,
		Cause: "this home mixes files from several homes",
	})
	HomeWrongKey = HomeMixed.withWording(Declaration{
		Cause: "this home mixes files from several homes, or its keys are encrypted with something else",
	})
	HomeDamaged = HomeMixed.withWording(Declaration{
		Cause: "a copy was interrupted, or a disk error damaged the file",
	})
	HomeNewer = declare(Declaration{
		Code: "home-newer", Severity: Critical,
		Cause: "a later version of secgossip wrote the file",
	})
	BadPermissions = declare(Declaration{
		Code: "permissions", Severity: Critical,
		Cause: "the file was copied or changed by hand: keys must be for the agent's user alone, " +
			"and nobody else may change whom it trusts",
	})
	OtherUsersFiles = BadPermissions.withWording(Declaration{
		Cause: "the files belong to another user",
	})
	LimitLow = declare(Declaration{
		Code: "limit-low", Severity: Critical,
		Cause: "the service manager or the shell sets a limit that is too low",
	})
	LockedMemoryLow = LimitLow.withWording(Declaration{
		Cause: "keys are stored in locked memory, and this user's limit for it is too low",
	})
	DiskReadOnly = FilesUnwritable.withWording(Declaration{
		Cause: "the file system is read-only: because of a container's mount, or after a disk error",
	})
	DiskFull = FilesUnwritable.withWording(Declaration{
		Cause: "the disk is full",
	})
	ExpiredLongAgo = Expired.withWording(Declaration{
		Cause: "this host was off, or reached no keeper, for more than 30 days after the expiry",
	})
	AddressInUse = CannotListen.withWording(Declaration{
		Cause: "another program listens there",
	})
	PortPrivileged = CannotListen.withWording(Declaration{
		Cause: "ports below 1024 need root privileges, and the agent drops them before it listens",
	})
	AddressNotHere = AddressMissing.withWording(Declaration{
		Cause: "its network is not up yet, the address is mistyped, or the settings belong to another host",
	})
	ProgramMissing = HandlerCannotRun.withWording(Declaration{
		Cause: "the program does not exist at this path",
	})
	HandlerUnsupported = HandlerCannotRun.withWording(Declaration{
		Cause: "the settings require something that this host lacks or does not allow",
	})
	UnknownError = Unknown.withWording(Declaration{
		Cause: "see the log of the agent",
	})
)

// Results of the checks of a host.
var (
	AddressHeld = CannotListen.withWording(Declaration{
		Text:  "{1}",
		Cause: "{2}, listens there",
		Fix:   Do("{} ends it. Or name another address by --{4}", Here("kill {3}")),
	})
	OtherUsersHome = BadPermissions.withWording(Declaration{
		Text: "{1} belongs to user {2}, and this is root",
		Cause: "the agent is started as that user; or the files kept their owner when they were copied from " +
			"another host",
		Fix: Do("{} checks as that user. If root starts the agent, {}",
			Here("sudo -u {2} secgossip --home {1} doctor"), Here("chown -R 0:0 {1}")),
	})
	HomeCertificateEnds = CertificateEnds.withWording(Declaration{
		Text:  "the certificate of {1} ends at {2}",
		Cause: "this host was off, or its agent reaches no keeper, which would renew it",
		Fix:   Do("start the agent and make sure that a keeper runs, so that the certificate is renewed automatically"),
	})
	HomeCertificateExpired = Expired.withWording(Declaration{
		Text:  "the certificate of {1} has expired, at {2}",
		Cause: "this host was off, or its agent reaches no keeper, which would renew it",
		Fix: Do("start the agent and make sure that a keeper runs: until {3}, " +
			"the certificate is renewed automatically"),
	})
	HandlerFileSkipped = FileSkipped.withWording(Declaration{
		Fix: Do("{2}; if the file should not run, add .disabled to its name"),
	})
	DiskAlmostFull = DiskFull.withWording(Declaration{
		Text: "{1} has {2} KiB left on its disk, and an agent needs up to {3}",
		Fix: Do("free some space: {} shows the disk usage, and {} shows the largest folders",
			Here("df -h {1}"), Here("du -xh {1} | sort -h | tail")),
	})
	NoInodes = DiskAlmostFull.withWording(Declaration{
		Text: "the disk of {1} has no free inodes",
	})
	NameUnknown = declare(Declaration{
		Code: "name-unknown", Severity: Critical, Kind: Network,
		Text:  "the agent should join through {1}, which cannot be looked up: {2}",
		Cause: "the name is mistyped, or is not known to the name servers of this host",
		Fix:   Do("correct it in {3}, or use the IP address there"),
	})
	NoNameServer = NameUnknown.withWording(Declaration{
		Cause: "no name server answers this host",
		Fix:   Do("{} lists the name servers: correct it, or use the IP address in {3}", Here("cat /etc/resolv.conf")),
	})
	AdvertisedElsewhere = declare(Declaration{
		Code: "advertise", Severity: Advice, Kind: Network,
		Text:  "this host advertises the address {1}, which none of its interfaces has",
		Cause: "port mapping, which is fine; or the home was copied from another host, or this one has moved",
		Fix:   Do("if it is wrong, correct `advertise` in {2}, and restart the agent"),
	})
	OnlyPrivateAddresses = AdvertisedElsewhere.withWording(Declaration{
		Text: "this host advertises only private addresses, which members in other networks cannot reach{1}",
		Cause: "NAT, as on a cloud host. The cluster works while a reachable member runs, " +
			"but `members --line` may list an address that does not work",
		Fix: Do("if this host has a public address, set `advertise` to that address, and restart the agent"),
	})
	ListedPrivately = AdvertisedElsewhere.withWording(Declaration{
		Text:  "this host lists private addresses that it cannot reach, for {1}",
		Cause: "these members are in another network, so other members forward their packets",
		Fix:   Do("if such a member has a public address, set `advertise` there, and restart its agent"),
	})
	ClockUnsynchronized = declare(Declaration{
		Code: "clock-unsynchronized", Severity: Advice, Kind: Clock,
		Text:  "the kernel reports that the clock of this host is not synchronized",
		Cause: "no time service runs, or it has reached no time server yet",
		Fix: Do("{} synchronizes the clock: members whose clocks differ by more than 2 minutes do not accept "+
			"each other",
			Here("timedatectl set-ntp true")),
	})
	SandboxReduced = declare(Declaration{
		Code: "sandbox-reduced", Severity: Advice, Kind: Handlers,
		Text:  "handlers run without a layer of their sandbox: {1}",
		Cause: "{2}",
		Fix:   Do("{} lists the other layers, which remain in effect", Here("secgossip handlers")),
	})
	AgentStopped = declare(Declaration{
		Code: "agent-stopped", Severity: Critical,
		Text:  "the agent of this host does not run",
		Cause: "it was never started, or it was stopped",
		Fix:   Do("{1}"),
	})
	AgentCannotStart = AgentStopped.withWording(Declaration{
		Cause: "the problems above, or it was never started",
		Fix:   Do("fix the problems above, and then {1}"),
	})
	AgentSilent = declare(Declaration{
		Code: "agent-unreachable", Severity: Critical,
		Text:  "the agent of this host runs and does not answer: {1}",
		Cause: "the agent is still waiting to start, or is stuck",
		Fix:   Do("{}, or the agent's log elsewhere, shows what it waits for", Here("journalctl -u secgossip -n 20")),
	})
)

// Results of the probes that other members send to this host. The arguments are the address of this host,
// instructions for opening the port, and a phrase with the address that other members see.
var (
	SmallMTU = declare(Declaration{
		Code: "mtu", Severity: Warning, Kind: Network,
		Text: "short UDP packets of other members reach this host at {1}, but packets of 1,244 bytes do not",
		Cause: "a link on the way, such as a tunnel, has a smaller MTU, " +
			"and the ICMP messages that report this are dropped",
		Fix: Do("{} shows the MTU of each link: raise it to 1280 or more by {}, "+
			"on both hosts and the routers between; or let ICMP through their firewalls",
			Here("ip link"), Here("ip link set mtu 1280 dev DEVICE")),
	})
	OtherHostAnswers = AdvertisedElsewhere.withWording(Declaration{
		Text: "another host answers at {1}, the address that this host advertises",
		Cause: "the settings were copied from another host, this host has moved, " +
			"or port mapping leads to another host",
		Fix: Do("correct `advertise` in the settings{3}, and restart the agent"),
	})
	PortBlocked = declare(Declaration{
		Code: "port-blocked", Severity: Critical, Kind: Network,
		Text:  "no member reaches this host at {1}, by UDP or TCP",
		Cause: "a firewall, or port mapping that does not lead here",
		Fix:   Do("{2}. Behind port mapping, forward both, and set `advertise` to the public address{3}"),
	})
	OnlyTCPArrives = UDPBlocked.withWording(Declaration{
		Text: "no UDP packet of other members reaches this host at {1}, but TCP does: the cluster works, " +
			"but more slowly",
		Cause: "a firewall drops UDP, or port mapping forwards only TCP",
		Fix:   Do("{2}"),
	})
	OnlyUDPArrives = TCPBlocked.withWording(Declaration{
		Text:  "no member can open a TCP connection to this host at {1}, but UDP works",
		Cause: "a firewall drops TCP, or port mapping forwards only UDP",
		Fix:   Do("{2}"),
	})
)
