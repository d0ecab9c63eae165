import type { Headers } from './client.ts'
import type { Endpoint } from './layout.ts'
import type { Party, Tally } from './party.ts'
import { GOSSIP_FLOOD } from './rows/gossip-flood.ts'
import { HTTP_FLOODS } from './rows/http-floods.ts'
import { NEIGHBOURS } from './rows/neighbours.ts'
import { TUNNEL_FLOODS } from './rows/tunnel-floods.ts'

/** A row of the table: what one noisy party does. */
export interface Row {
  readonly name: string
  /** The endpoint that it shares with a quiet client; `go` by default. */
  readonly endpoint?: Endpoint
  /** The port at which it and the quiet clients send requests; `proxy` by default. */
  readonly door?: 'trusted' | 'trustedHttp2'
  /** Headers of the party's `client` and of the quiet client of its endpoint. */
  readonly headers?: Headers
  /** For noise that needs time to build up: its length in a run with shorter cells. */
  readonly minMs?: number
  /** The least that the party, the Go service and the name server must count in a cell. */
  readonly proof: Tally
  /** Resolves when the noise is at full strength. It continues until its process ends. */
  readonly begin: (party: Party) => Promise<void> | void
}

/** The rows that no program sends without ill will. */
export const FLOODS: readonly Row[] = [...HTTP_FLOODS, ...TUNNEL_FLOODS, GOSSIP_FLOOD]

/** All rows, in the order of a run. */
export const ROWS: readonly Row[] = [...NEIGHBOURS, ...FLOODS]
