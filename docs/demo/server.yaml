# piko server
# The three nodes share one machine. On a dedicated machine, set `auto` to use all cores.
workers: 1
cluster:
  join: [piko-1, piko-2, piko-3]
  # The first node to start has no peers to join.
  abort_if_join_fails: false
upstream:
  rebalance:
    threshold: 0.2
log:
  format: json
