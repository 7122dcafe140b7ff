// Package evictcmd has the commands evict, ban and unban, also after a theft.
package evictcmd
