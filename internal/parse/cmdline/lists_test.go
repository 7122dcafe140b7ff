package cmdline

import "testing"

func TestUncheckedList(t *testing.T) {
	for script, expected := range map[string]int{
		"nginx -t && reload\necho done":                 1,
		"a\nb &&\n  c\nd":                               2,
		"a && b; c":                                     1,
		"a | b && c\nd":                                 1,
		"[ -d x ] && cd x && make\nd":                   1,
		"a && [ -f x ] && b\nd":                         1,
		"[ -n \"$A\" ] && [ -n \"$B\" ]\nd":             1,
		"grep -q x f && b\nd":                           1,
		"for f in x y; do\na $f && b $f\ndone":          2,
		"[ -f x ] && {\na && b\n}\nc":                   2,
		"a || {\nb && c\n}\nd":                          2,
		"case x in x) a && b ;& y) c ;; esac":           1,
		"cat <<END\n$(a && b; c)\nEND":                  2,
		"set -e\na && b\nc":                             2,
		"# set +e\necho set +e\na && b\nc":              3,
		"set +o pipefail\nset -- +e\na && b\nc":         3,
		"f() {\na && b\nc\n}\nf":                        2,
		"if a; then b && c; fi\nd":                      1,
		"a && b\nc && d\ne":                             1,
		"nginx -t && reload":                            0,
		"a\nb && c # comment\n# comment\n":              0,
		"a && b || exit 1\nc":                           0,
		"a || b && c\nd":                                0,
		"[ -f x ] && rm x\nc":                           0,
		"test -f x && /usr/bin/[ -r x ] && a\nc":        0,
		"[[ -f x && -r x ]] && rm x\nc":                 0,
		"[[ -f x && -r x ]]\nc":                         0,
		"((a && b)) && ((n++))\nc":                      0,
		"! grep -q x f && echo x >> f\nc":               0,
		"[ -f x ] && { a; b; }\nc":                      0,
		"[ -f x ] && a | b\nc":                          0,
		"if a && b; then c; elif d && e; then f; fi\ng": 0,
		"until a && b; do c; done\nd":                   0,
		"(cd x && make)\nv=$(a && b)\nc":                0,
		"sleep 2 && reboot &\nc":                        0,
		"set +e\na && b\nc":                             0,
		"a && b\nset +ue\nc":                            0,
		"set +o errexit\na && b\nc":                     0,
		"echo 'a && b'\nc":                              0,
		"a && (\nc":                                     0,
		"time\n":                                        0,
		"":                                              0,
	} {
		if got := FindUncheckedList(script); got != expected {
			t.Errorf("%q: got line %d, expected %d", script, got, expected)
		}
	}
}
