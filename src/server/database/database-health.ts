import { CodedError, describeError, errorCode } from '../../std/errors.ts'
import type { Fault } from '../problems/problem-list.ts'

/**
 * How long the database must keep failing before a problem is raised, and keep working before it
 * clears.
 */
const STEADY_MS = 5_000

/** An error raised by Piko's own database checks rather than by PostgreSQL or the driver. */
export class DatabaseError extends CodedError {
  readonly remedy: string | undefined

  constructor(code: string, message: string, remedy?: string) {
    super(code, message)
    this.remedy = remedy
  }
}

const POOLED_DUMP = 'if a dump or restore ran through a connection pooler, restart the pooler'

/** Suggested fixes, matched by SQLSTATE code or class, or by TLS error code. */
const REMEDIES: readonly (readonly [code: RegExp, remedy: string])[] = [
  [/^25006$/, 'point state_url at the primary, or turn default_transaction_read_only off'],
  [/^42501$/, 'grant the user SELECT, INSERT, UPDATE and DELETE on the piko_* tables, or CREATE'],
  [/^53100$/, 'free up disk space on the database server'],
  [/^53300$/, 'raise max_connections, or close other connections to the database'],
  [/^28...$/, "correct the user and password in state_url, or the server's pg_hba.conf"],
  [/^3D000$/, 'create the database, or correct its name in state_url'],
  [/^3F000$/, `create the schema named in search_path and grant USAGE and CREATE on it; ${POOLED_DUMP}`],
  [/^4[02]P01$/, `wait for the running restore to finish; ${POOLED_DUMP}`],
  [/^08P01$/, 'remove the parameter that the pooler does not support from state_url'],
  [/^55P03$/, 'wait for the session that holds a lock on the piko_* tables, or terminate it'],
  [/^XX00.$/, 'repair the database, or restore a backup'],
  [/CERT|TLS|SSL|SIGNATURE/, "correct sslrootcert in state_url, or the server's certificate"],
]

export function remedyFor(error: unknown): string {
  if (error instanceof DatabaseError && error.remedy !== undefined) return error.remedy
  const known = REMEDIES.find(([code]) => code.test(errorCode(error) ?? ''))
  return known?.[1] ?? 'check that the database is running and reachable from the node at state_url'
}

export function faultOf(error: unknown, place: string): Fault {
  const text = `the database ${place} is not writable: ${describeError(error)}`
  return { code: 'database-unwritable', text, remedy: remedyFor(error) }
}

/**
 * Derives the `database-unwritable` problem from the results of database operations, with
 * hysteresis: a quick database restart does not raise the problem, and a flapping database does not
 * clear it.
 *
 *     attempts   ✓ ✓ ✗ ✗ ✓ ✓ ✓ ✓ ✓ ✓ ✗ ✗ ✗ ✗ ✗ ✗ ✗ ✓ ✗ ✓ ✓ ✓ ✓ ✓ ✓
 *     problem                                  ├─────────────────┤
 */
export class DatabaseHealth {
  fault: Fault | undefined
  private failing: { readonly firstMs: number; readonly lastMs: number } | undefined

  failed(error: unknown, place: string, nowMs: number): void {
    this.failing = { firstMs: this.failing?.firstMs ?? nowMs, lastMs: nowMs }
    if (nowMs - this.failing.firstMs < STEADY_MS) return
    this.fault = faultOf(error, place)
  }

  succeeded(nowMs: number): void {
    if (this.failing === undefined || nowMs - this.failing.lastMs < STEADY_MS) return
    this.failing = undefined
    this.fault = undefined
  }

  /** Whether an operation has failed recently. */
  get isInDoubt(): boolean {
    return this.failing !== undefined
  }
}
