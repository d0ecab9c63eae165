import type { Mutant } from './mutant.ts'

const CORE = 'src/core/yamux/outage.test.ts'
const RELAYS = 'src/server/cluster/relay/relay-sessions.test.ts'
const SYSTEM = 'test/system/routing/outages.test.ts'

/** Mutants in what tunnels and relay sessions do while their peer is silent. */
export const OUTAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'silence-ends-at-any-pong',
    file: 'src/core/yamux/session.ts',
    search: 'value === OUTAGE_PING && this.isUnresponsive',
    replace: 'this.isUnresponsive',
    why: 'A node takes back a tunnel whose GoAway is still on its way: events flap.',
    tests: [CORE],
  },
  {
    name: 'retry-after-lost-access',
    file: 'src/server/proxy/routing/attempts.ts',
    search: '    this.rejection = rejection\n',
    replace: '',
    why: 'The request of a revoked caller reaches a service after an outage.',
    tests: [SYSTEM],
  },
  {
    name: 'silence-without-end',
    file: 'src/core/yamux/session.ts',
    search: ' && nowMs - this.unresponsiveSinceMs < this.outageTimeoutMs',
    replace: '',
    why: 'The streams of a dead link are kept for ever.',
    tests: [CORE],
  },
  {
    name: 'deadlines-during-silence',
    file: 'src/core/yamux/session.ts',
    search: '!this.isUnresponsive && nowMs - this.resumedAtMs',
    replace: 'nowMs - this.resumedAtMs',
    why: 'Streams are reset after a minute of an outage.',
    tests: [CORE],
  },
  {
    name: 'silent-sessions-strain',
    file: 'src/core/yamux/keep-alive.ts',
    search: "if (this.isDead) return 'dead'",
    replace: '',
    why: 'Fifty silent tunnels slow down the keep-alive of all others.',
    tests: [CORE],
  },
  {
    name: 'silent-listener-takes-late-streams',
    file: 'src/sdk/tunnels/retired-sessions.ts',
    search: 'this.removeDuplicate(session)\n    session.goAway()',
    replace: 'this.removeDuplicate(session)\n    session.retire()',
    why: 'A request that was served elsewhere reaches the service again after the outage.',
    tests: [SYSTEM],
  },
  {
    name: 'silent-owner-takes-late-streams',
    file: 'src/server/cluster/relay/relay-sessions.ts',
    search: 'onUnresponsive(): void {\n    this.conn.goAway()',
    replace: 'onUnresponsive(): void {',
    why: 'The same between nodes.',
    tests: [RELAYS],
  },
  {
    name: 'silence-cuts-a-post',
    file: 'src/server/proxy/routing/attempts.ts',
    search: "this.state === 'waiting' && this.isRetryable(error)",
    replace: "this.state === 'waiting'",
    why: 'A request that cannot be repeated gets a 502 although its tunnel may be back.',
    tests: [SYSTEM],
  },
  {
    name: 'silence-cuts-a-relayed-upload',
    file: 'src/server/cluster/relay/first-response.ts',
    search: 'isReplayable && isIdempotent',
    replace: 'isIdempotent',
    why: 'A relayed PUT that is too long to be repeated gets a 502.',
    tests: [SYSTEM],
  },
  {
    name: 'resumed-tunnel-ignores-limits',
    file: 'src/server/tunnels/handshake/handshake.ts',
    search: 'this.isDraining || limits.checkLimits(clientIp) !== undefined',
    replace: 'this.isDraining',
    why: 'Tunnels that were silent exceed the limits of the node.',
    tests: [SYSTEM],
  },
  {
    name: 'silent-tunnels-without-bound',
    file: 'src/server/tunnels/tunnel-context.ts',
    search: 'if (drainingLimits.checkLimits(clientIp) !== undefined) return false',
    replace: '',
    why: 'A listener keeps any number of tunnels by falling silent on each.',
    tests: [SYSTEM],
  },
]
