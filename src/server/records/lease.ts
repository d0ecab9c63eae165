import { shaped } from '../../std/shape.ts'
import { type Replacement, defineRecordKind } from './record-kind.ts'

/** The record outlives the lease, so that no node's own clock ends a lease. */
const KEPT_MS = 86_400_000

interface Lease {
  readonly holder: string
  /** By the clock of the keeper. */
  readonly untilMs: number
}

export const LEASE = defineRecordKind<Lease>({
  name: 'lease',
  parse: shaped({ holder: 'text', untilMs: 'integer' }),
  budget: 100_000,
})

/** The lease for `holder` from now on; undefined while another one has it. */
export function leaseFor(
  holder: string,
  durationMs: number,
): (held: Lease | undefined, nowMs: number) => Replacement<Lease> | undefined {
  return (held, nowMs) => {
    if (held !== undefined && held.holder !== holder && held.untilMs > nowMs) return undefined
    const untilMs = nowMs + Math.ceil(durationMs)
    return { value: { holder, untilMs }, expiresAtMs: untilMs + KEPT_MS }
  }
}
