# Blocks an IPv4 or IPv6 address for an hour: secgossip event block ADDRESS
# Lifts the block earlier:                     secgossip event unblock ADDRESS
#
# The chain comes before routing, so it also covers the ports that Docker publishes. On a router, it therefore drops
# that address's forwarded traffic too.
#
# Both jobs add the address before they delete it, because nft cannot delete a missing entry. So a second block starts
# a new hour, and unblock also succeeds if the address is not blocked.
#
# To clear all blocks on a host, run "nft delete table inet blocked". Don't use "nft flush table", which removes the
# rules, so that each later block is done without any effect.
actions:
  block:
    on: user:block
    user: root
    argument: address
    run: |
      nft list chain inet blocked early >/dev/null 2>&1 || nft 'table inet blocked {
        set v4 { type ipv4_addr; timeout 1h; }
        set v6 { type ipv6_addr; timeout 1h; }
        chain early { type filter hook prerouting priority -300; ip saddr @v4 drop; ip6 saddr @v6 drop; }
      }'
      case $1 in *:*) set=v6 ;; *) set=v4 ;; esac
      entry="element inet blocked $set { $1 }"
      nft "add $entry; delete $entry; add $entry"
  unblock:
    on: user:unblock
    user: root
    argument: address
    run: |
      tables=$(nft list tables)
      echo "$tables" | grep -qx 'table inet blocked' || exit 0
      case $1 in *:*) set=v6 ;; *) set=v4 ;; esac
      entry="element inet blocked $set { $1 }"
      nft "add $entry; delete $entry"
