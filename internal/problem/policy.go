package problem

// FindSecurityPolicy returns the fix for a permission error that file modes and privileges do not explain.
func FindSecurityPolicy() Fix {
	return Do("To see whether SELinux confines your login, run {}. If it shows sysadm_t, add "+
		"ROLE=unconfined_r TYPE=unconfined_t to your rule in sudoers. Otherwise, look for a denial by SELinux or "+
		"AppArmor in /var/log/audit/audit.log or the kernel's log", Here("sudo id -Z"))
}
