import { CodedError, describeError, errorCode } from '#std/errors.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'

/**
 * The debounce period for database health. The `database-unwritable` problem is raised once
 * operations have failed for this long, and cleared once they have succeeded for this long.
 */
const DEBOUNCE_MS = 5_000

/** An error raised by Piko's own database checks rather than by PostgreSQL or the driver. */
export class DatabaseError extends CodedError {
  readonly fixHint: string | undefined

  constructor(code: string, message: string, fixHint?: string) {
    super(code, message)
    this.fixHint = fixHint
  }
}

const POOLER_HINT = 'if a dump or restore ran through a connection pooler, restart the pooler'

/** Suggested fixes, matched by SQLSTATE code or class, or by TLS error code. */
const FIX_HINTS: readonly (readonly [code: RegExp, remedy: string])[] = [
  [/^25006$/, 'point state_url at the primary, or turn off default_transaction_read_only'],
  [
    /^42501$/,
    'grant the database user SELECT, INSERT, UPDATE and DELETE on the piko_* tables, or ' +
      'CREATE if they do not exist yet',
  ],
  [/^53100$/, 'free up disk space on the database server'],
  [/^53300$/, 'raise max_connections, or close other connections to the database'],
  [/^28...$/, "correct the user and password in state_url, or the server's pg_hba.conf"],
  [/^3D000$/, 'create the database, or correct its name in state_url'],
  [
    /^3F000$/,
    `create the schema named in search_path and grant USAGE and CREATE on it; ${POOLER_HINT}`,
  ],
  [/^4[02]P01$/, `wait for the running restore to finish; ${POOLER_HINT}`],
  [/^08P01$/, 'edit state_url to remove the parameter that the connection pooler does not support'],
  [
    /^55P03$/,
    'wait for the session that is locking the piko_* tables to finish, or terminate that session',
  ],
  [/^XX00.$/, 'repair the database, or restore a backup'],
  [/CERT|TLS|SSL|SIGNATURE/, "correct sslrootcert in state_url, or the server's certificate"],
]

export function findFixHint(error: unknown): string {
  if (error instanceof DatabaseError && error.fixHint !== undefined) return error.fixHint
  const match = FIX_HINTS.find(([code]) => code.test(errorCode(error) ?? ''))
  return (
    match?.[1] ?? 'check that the database in state_url is running and reachable from this node'
  )
}

export function toDatabaseProblem(error: unknown, location: string): ProblemDetails {
  const text = `the database ${location} is not writable: ${describeError(error)}`
  return { code: 'database-unwritable', text, remedy: findFixHint(error) }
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
  problem: ProblemDetails | undefined
  private failureSpan: { readonly firstMs: number; readonly lastMs: number } | undefined

  recordFailure(error: unknown, location: string, nowMs: number): void {
    this.failureSpan = { firstMs: this.failureSpan?.firstMs ?? nowMs, lastMs: nowMs }
    if (nowMs - this.failureSpan.firstMs < DEBOUNCE_MS) return
    this.problem = toDatabaseProblem(error, location)
  }

  recordSuccess(nowMs: number): void {
    if (this.failureSpan === undefined || nowMs - this.failureSpan.lastMs < DEBOUNCE_MS) return
    this.failureSpan = undefined
    this.problem = undefined
  }

  /** Whether an operation has failed recently. */
  get hasRecentFailure(): boolean {
    return this.failureSpan !== undefined
  }
}
