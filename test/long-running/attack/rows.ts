import type { Headers } from './client.ts'
import type { Endpoint } from './layout.ts'
import type { Attacker, Tally } from './attacker.ts'
import { GOSSIP_FLOOD } from './rows/gossip-flood.ts'
import { HTTP_FLOODS } from './rows/http-floods.ts'
import { EXPENSIVE_REQUESTS } from './rows/expensive-requests.ts'
import { TUNNEL_FLOODS } from './rows/tunnel-floods.ts'

/** A row of the table: what one attacker does. */
export interface Row {
  readonly name: string
  /** The endpoint that it shares with a quiet client; `go` by default. */
  readonly endpoint?: Endpoint
  /** The port at which it and the quiet clients send requests; `proxy` by default. */
  readonly entryPort?: 'trusted' | 'trustedHttp2'
  /** Headers of the attacker's `client` and of the quiet client of its endpoint. */
  readonly headers?: Headers
  /** The minimum duration, for an attack that needs time to build up. */
  readonly minMs?: number
  /**
   * The event counts that show that the attack took place. The attacker, the Go service and the
   * name server report them.
   */
  readonly minCounts: Tally
  /** Resolves when the attack is at full strength. It continues until its process exits. */
  readonly begin: (attacker: Attacker) => Promise<void> | void
}

/** The rows with traffic that only a malicious client sends. */
export const FLOODS: readonly Row[] = [...HTTP_FLOODS, ...TUNNEL_FLOODS, GOSSIP_FLOOD]

/** All rows, in the order of a run. */
export const ROWS: readonly Row[] = [...EXPENSIVE_REQUESTS, ...FLOODS]
