# piko server
# The three nodes share this machine. A node on a machine of its own uses all cores with `auto`.
workers: 1
cluster:
  join: [piko-1, piko-2, piko-3]
  # The first node of all finds no other.
  abort_if_join_fails: false
upstream:
  rebalance:
    threshold: 0.2
log:
  format: json
