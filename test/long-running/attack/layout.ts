/**
 * The ports of the table, all on 127.0.0.1:
 *
 *     clients ─┬──────────────────────────▶ proxy ═ node(s) ═ upstream
 *              └▶ trusted, trustedHttp2 ──▶                      ▲ haproxy forwards
 *                                                                │
 *     go ◀──────────────────────────────┬─ the agent ─────────▶ agent
 *     plain ◀─ nginx, rotating, haproxy ◀┘
 *     go ◀──────────────────────────────── the other agent ───▶ otherAgent
 *     plain ◀───────────────────────────── a network's agent ─▶ networkAgent
 *
 * `go` and `plain` are the Go service with and without TLS.
 */
export const PORT_NAMES = [
  'proxy',
  'upstream',
  'admin',
  'gossip',
  'trusted',
  'trustedHttp2',
  'agent',
  'otherAgent',
  'networkAgent',
  'go',
  'plain',
  'nginx',
  'rotating',
  'haproxy',
] as const

export type Ports = Readonly<Record<(typeof PORT_NAMES)[number], number>>

/** The addresses that nodes see. Attackers are outside of 127.0.0.0/24. */
export const ADDRESSES = {
  agent: '127.0.0.2',
  otherAgent: '127.0.0.3',
  networkAgent: '127.0.0.4',
  trustedProxy: '127.0.0.5',
  sameClient: '127.0.0.6',
  otherClient: '127.0.0.7',
} as const

/**
 * The endpoints that an attacker shares with a quiet client. The first four are named after their
 * ports. `http1` is Go without HTTP/2, `guarded` asks for a password, and `listed` is a target in
 * the network `network`.
 */
export type Endpoint = 'go' | 'nginx' | 'rotating' | 'haproxy' | 'http1' | 'guarded' | 'listed'

/** The one user of `guarded`. */
export const USER = { name: 'ann', password: 'right' } as const

/** nginx at `rotating` ends a connection after so many requests. */
export const ROTATION_REQUESTS = 20

/** The nodes' `limits.max_buffered_bytes`, lowered so that one client reaches it in a second. */
export const BUFFERED_MAX_BYTES = 32 * 1024 * 1024
