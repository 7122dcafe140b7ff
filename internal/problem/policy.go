package problem

// FindSecurityPolicy returns the fix for a permission error that file modes and privileges do not explain.
func FindSecurityPolicy() Fix {
	return Do("If {} shows sysadm_t, add ROLE=unconfined_r TYPE=unconfined_t to your sudo rule. Otherwise look for "+
		"SELinux or AppArmor denials", Here("sudo id -Z"))
}
