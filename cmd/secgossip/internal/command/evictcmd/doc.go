// Package evictcmd has the commands evict, ban and unban, with the procedure after a theft.
package evictcmd
