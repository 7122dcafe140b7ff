// Package watchcmd has the commands that show the cluster: members, status, doctor, ui, top, stream, monitor and audit.
package watchcmd
