package problem

// Problems of handlers with the setting signers.
var (
	SignersUnusable = declare(Declaration{
		Code: "signers-unusable", Severity: Critical, Kind: Handlers, Key: "signers file of {1}",
		Text:  "{1} refuses all clients: unusable signers file {2}",
		Cause: "the file is missing, empty, damaged or writable by users other than root",
		Fix: Do("as root, add one public key per line. To get a client's key, run {} on its machine",
			OnOther("secgossip pki signer")),
	})
	SignerRefused = declare(Declaration{
		Code: "signer-refused", Severity: Warning, Kind: Security, Key: "refused {1}",
		Text:  "{1}: {2}",
		Cause: "the client's public key is not in the signers file, or an attacker created that client",
		Fix: Do("review the requests with {}. If the client is yours, run {} on its machine and add that key. "+
			"This warning clears on the next run, or in a day",
			Here("secgossip audit show --refused"), OnOther("secgossip pki signer")),
	})
	SignerIgnored = declare(Declaration{
		Code: "signer-ignored", Severity: Advice, Kind: Handlers,
		Text:  "{1} ignores a key: {2}",
		Cause: "the file did not end with a newline when the key was appended",
		Fix:   Do("put each key on its own line"),
	})
	HandlerExposed = declare(Declaration{
		Code: "handler-exposed", Severity: Advice, Kind: Handlers,
		Text:  "{1}",
		Cause: "each entry with `run` is a separate handler",
		Fix:   Do("change the settings, and run {}", Here("secgossip reload")),
	})
	SignersBypassed = declare(Declaration{
		Code: "signers-bypassed", Severity: Warning, Kind: Security,
		Text:  "{1} is not fully protected: {2}",
		Cause: "an attacker who controls a keeper can run any job that has no signers file",
		Fix:   Do("set `signers` on the other handler too, or remove that permission"),
	})
)
