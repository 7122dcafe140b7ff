package main

import (
	"io"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

const page = "https://github.com/secgossip/secgossip"

func (r release) writeDeb(dir, arch, path string) error {
	return r.write(deb.Default, "passwd", dir, arch, path)
}

// writeRPM depends on the path of useradd, because the package that contains it differs between RPM
// distributions.
func (r release) writeRPM(dir, arch, path string) error {
	return r.write(rpm.DefaultRPM, "/usr/sbin/useradd", dir, arch, path)
}

// write writes a deb or rpm package. needs is the dependency that the package's scripts require.
func (r release) write(format nfpm.Packager, needs, dir, arch, path string) error {
	script := func(name string) string { return filepath.Join(r.source, "packaging", name) }
	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "secgossip", Arch: arch, Version: r.version, Release: "1", MTime: r.date,
		Section: "net", Priority: "optional", License: "Apache-2.0",
		Maintainer: "secgossip <" + page + ">", Homepage: page,
		Description: "Cluster membership and signed events for hosts on untrusted networks\n" +
			"Each host knows which others are alive, and runs scripts on events.\n" +
			"All traffic is encrypted, and every caller is authenticated.",
		Overridables: nfpm.Overridables{
			Depends:  []string{needs},
			Contents: files.Contents{{Source: dir, Destination: "/usr", Type: files.TypeTree}},
			Scripts:  nfpm.Scripts{PostInstall: script("installed"), PreRemove: script("remove"), PostRemove: script("removed")},
			RPM:      nfpm.RPM{BuildHost: "localhost"}, // fixed, so that the package is reproducible
		},
	})
	return create(path, func(out io.Writer) error { return format.Package(info, out) })
}
