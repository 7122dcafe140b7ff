package manual

import "testing"

const jobsFile = "examples/site/jobs/config.d/jobs.yaml"

// dumpRows replaces pg_dumpall. It prints the file "rows", or copies that file to the path after -f.
const dumpRows = `if [ "$1" = -f ]; then cat rows > "$2"; else cat rows; fi`

func TestDumpKeepsTheLastDumpUntilTheNewDumpIsComplete(t *testing.T) {
	f := newFolder(t, "gzip")
	f.addProgram("dump", readRunBlock(t, jobsFile, "dump"))
	f.addProgram("pg_dumpall", dumpRows)
	f.mustRun("echo first > rows; dump")

	// Random rows grow in gzip, so only the archive exceeds the limit of 64 KiB.
	f.expectFailure("head -c 65536 /dev/urandom > rows; trap '' XFSZ; ulimit -f 64; dump", "File too large")
	f.expectOutput("ls all.*; zcat all.sql.gz", "all.sql.gz first")

	f.addProgram("pg_dumpall", dumpRows+"; echo connection lost >&2; exit 1")
	f.expectFailure("dump", "connection lost")
	f.expectOutput("ls all.*; zcat all.sql.gz", "all.sql.gz first")

	f.addProgram("pg_dumpall", dumpRows)
	f.expectOutput("echo second > rows; dump; ls all.*; zcat all.sql.gz", "all.sql.gz second")
}

// confineApt makes apt and dpkg install from ~/repo into ~/root.
const confineApt = `
mkdir -p repo root/etc/apt/{apt.conf.d,preferences.d} root/var/{lib/dpkg,lib/apt/lists,cache/apt/archives,log/apt}
touch root/var/lib/dpkg/status
echo "deb [trusted=yes] file:$HOME/repo ./" > root/etc/apt/sources.list
cat > apt.conf <<END
Dir "$HOME/root";
Dir::State::status "$HOME/root/var/lib/dpkg/status";
DPkg::Options { "--root=$HOME/root"; "--log=$HOME/dpkg.log"; "--force-not-root"; };
END
`

// offerPackage adds an empty package to ~/repo. It takes a name, a version and an optional dependency.
const offerPackage = `
umask 022
cd repo
mkdir -p package/DEBIAN
printf '%s\n' "Package: $1" "Version: $2" ${3:+"Depends: $3"} 'Architecture: all' 'Maintainer: a' 'Description: a' |
	tee -a Packages > package/DEBIAN/control
deb=./$1_$2.deb
dpkg-deb -b package $deb
printf 'Filename: %s\nSize: %s\nSHA256: %.64s\n\n' $deb "$(stat -c %s $deb)" "$(sha256sum $deb)" >> Packages
`

// On Debian and Ubuntu, each new kernel is a new package.
func TestUpgradeInstallsAnUpdateThatNeedsANewPackage(t *testing.T) {
	f := newFolder(t, "apt-get", "dpkg-deb")
	f.mustRun(confineApt)
	f.addProgram("offer", offerPackage)
	f.mustRun("offer kernel 1; offer kernel 2 image; offer image 2; apt-get update; apt-get -y install kernel=1")
	f.mustRun(readRunBlock(t, jobsFile, "upgrade"))
	f.expectOutput("dpkg-query --admindir root/var/lib/dpkg -W", "image 2 kernel 2")
}

func TestPurgeFollowsOnlyTheLinkToTheCache(t *testing.T) {
	f := newFolder(t)
	f.mustRun("mkdir -p disk/a other; touch disk/a/page other/file; ln -s disk cache; ln -s ~/other disk/link")
	f.mustRun(redirect(t, readPage(t, "examples/site/cache/handlers/purge"), "/var/cache/nginx", "cache"))
	f.expectOutput("find disk other -type f", "other/file")
}
