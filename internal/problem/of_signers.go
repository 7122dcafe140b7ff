package problem

// Problems of handlers with the setting signers.
var (
	SignersUnusable = declare(Declaration{
		Code: "signers-unusable", Severity: Critical, Kind: Handlers,
		Text:  "{1} runs for no client, because of its file of signers: {2}",
		Cause: "the file is missing, empty or damaged, or other users than root can change it",
		Fix: Do("let root write one line for each client. {} prints it on the client's machine",
			OnOther("secgossip pki signer")),
	})
	SignerRefused = declare(Declaration{
		Code: "signer-refused", Severity: Warning, Kind: Security,
		Text:  "{1}: {2}",
		Cause: "a client lacks its line in the file of signers, or an attacker has issued that client",
		Fix: Do("{} shows the requests. If the client is yours, add the line that {} prints on its machine. "+
			"This warning ends with the next run, or after a day",
			Here("secgossip audit show --refused"), OnOther("secgossip pki signer")),
	})
	SignerIgnored = declare(Declaration{
		Code: "signer-ignored", Severity: Advice, Kind: Handlers,
		Text:  "{1} ignores a key: {2}",
		Cause: "the file lacked a line end when the key was added",
		Fix:   Do("put each key on a line of its own"),
	})
	HandlerExposed = declare(Declaration{
		Code: "handler-exposed", Severity: Advice, Kind: Handlers,
		Text:  "{1}",
		Cause: "each entry with `run` is a handler of its own",
		Fix:   Do("change the settings, and run {}", Here("secgossip reload")),
	})
	SignersBypassed = declare(Declaration{
		Code: "signers-bypassed", Severity: Warning, Kind: Security,
		Text:  "{1} is not fully protected: {2}",
		Cause: "an attacker who has a keeper can run each handler without signers",
		Fix:   Do("give the other handler `signers` too, or remove that right from it"),
	})
)
