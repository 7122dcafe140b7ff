package pkicmd

// passphrase protects the root key of every cluster in these tests.
const passphrase = "correct horse battery staple"

// cheapWorkFactor is the lowest work factor that keyring accepts. The default takes a second and 256 MiB for
// each passphrase.
const cheapWorkFactor = 15
