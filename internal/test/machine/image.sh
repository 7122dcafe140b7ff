# The recipe of BuildImage. It creates the files kernel, initrd, key and disk in the working folder.
# $1 is the guest's address, and $root is an empty folder for its file system.
umask 022
chmod 755 "$root"
mmdebstrap --variant=apt --architectures=amd64 --dpkgopt=force-unsafe-io \
	--include=linux-image-cloud-amd64,tiny-initramfs,systemd-sysv,dbus,iproute2,procps \
	--include=openssh-server,sudo,auditd,apparmor,selinux-policy-default \
	trixie "$root"
ssh-keygen -q -t ecdsa -N '' -f key

chroot "$root" sh -es "$1" "$(cat key.pub)" <<'GUEST'
echo guest >/etc/hostname
echo 127.0.0.1 localhost guest >/etc/hosts
echo /dev/vda / ext4 defaults 0 0 >/etc/fstab
: >/etc/resolv.conf
rm /etc/dpkg/dpkg.cfg.d/99mmdebstrap # dpkg must flush the packages of a test
systemd-machine-id-setup
cat >/etc/systemd/system/address.service <<UNIT
[Service]
Type=oneshot
ExecStart=ip address add $1 dev eth0
ExecStart=ip link set eth0 up
UNIT
systemctl add-wants multi-user.target address.service

useradd --create-home --password '*' --shell /bin/bash deploy
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
echo "$2" >/etc/ssh/keys

# An emulated processor is slow, so allow more time. Skip needless units, and AppArmor's profiles for absent programs.
printf 'AuthorizedKeysFile /etc/ssh/keys\nLoginGraceTime 10m\n' >/etc/ssh/sshd_config.d/guest.conf
echo DefaultTimeoutStartSec=10min >>/etc/systemd/system.conf
systemctl mask timers.target getty.target modprobe@.service ldconfig.service e2scrub_reap.service \
	systemd-logind.service systemd-journal-catalog-update.service dev-hugepages.mount sys-kernel-debug.mount \
	sys-kernel-tracing.mount
find /etc/apparmor.d -maxdepth 1 -type f ! -name unix-chkpwd ! -name unprivileged_userns -delete

mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk,virtio_net,virtio_rng,ext4 \
	"$(ls /usr/lib/modules)"
sed -i 's/^SELINUX=.*/SELINUX=enforcing/' /etc/selinux/config
rm -f /.autorelabel
setfiles -m -F /etc/selinux/default/contexts/files/file_contexts /
GUEST

cp "$root"/boot/vmlinuz-* kernel
cp "$root/boot/initrd" initrd
mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" disk.new 2G
# mke2fs copies the label of each file, except for the top folder.
debugfs -w -R 'ea_set / security.selinux system_u:object_r:root_t:s0' disk.new
mv disk.new disk
