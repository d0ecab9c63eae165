import type { Client } from 'pg'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import type { Logger } from '#io/log/logger.ts'
import { errorCode, toError } from '#std/errors.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import { connect } from './connect.ts'
import { DatabaseError } from './database-health.ts'
import { DatabaseUrl } from './database-url.ts'
import { claimTables, computeFingerprint } from './table-owner.ts'
import { NO_OWNER_ISSUE, migrateTables } from './table-schema.ts'

/**
 * The retryable SQLSTATE codes: deadlock and serialization failure. In both cases the statement was
 * rolled back. Serialization failures occur if the default isolation level is stricter than read
 * committed.
 */
const CONFLICT_CODES: ReadonlySet<string | undefined> = new Set(['40P01', '40001'])
const ATTEMPTS_MAX = 50

const DISK_FULL_CODE = '53100'

/**
 * A health check that verifies that the database is writable, without changing any data:
 *
 * - The statements that match no rows check the user's privileges.
 * - The `piko_head` update forces a real commit.
 * - `generate_series` exceeds `work_mem` and spills 70 kB to a temporary file. This checks for free
 *   disk space, which the commit alone does not need.
 *
 * See `LOCKS_IN_ORDER` for the table order.
 */
const WRITE_PROBE = `
  SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  SET LOCAL lock_timeout = '3s';
  SET LOCAL work_mem = '64kB';
  DO $$ BEGIN
    PERFORM count(*) FROM generate_series(1, 5000);
  EXCEPTION WHEN configuration_limit_exceeded THEN NULL;
  END $$;
  ${['piko_records', 'piko_usage']
    .map(
      (table) => `
      INSERT INTO ${table} SELECT * FROM ${table} WHERE false;
      UPDATE ${table} SET id = id WHERE false;
      DELETE FROM ${table} WHERE false;`,
    )
    .join('')}
  UPDATE piko_head SET revision = revision;`

/**
 * Checks for free table space by inserting a 64 kB row and rolling it back. WRITE_PROBE cannot
 * detect an exhausted table quota, which does not apply to temporary files.
 */
const DISK_SPACE_PROBE = `
  DO $$ BEGIN
    INSERT INTO piko_records SELECT '', '', -1, NULL, string_agg(md5(random()::text), '')
    FROM generate_series(1, 2000);
    RAISE no_data_found;
  EXCEPTION WHEN no_data_found THEN NULL;
  END $$`

interface DatabaseOptions {
  /** `cluster.secret`, followed by `cluster.previous_secrets`. */
  readonly secrets?: readonly [SecretText, ...SecretText[]]
  readonly logger?: Logger
}

/**
 * The node's single connection to the PostgreSQL database at `state_url`. Statements run one at a
 * time, in call order. The first statement opens the connection and validates the tables.
 *
 * Any failure closes the connection, and the next statement opens a new one. This is how the node
 * finds the new primary after a failover and picks up a rotated password from the URL file. A
 * statement that rejects may still have been committed, for example if its response was lost or
 * timed out.
 *
 * No statement relies on session state, so a connection pooler may run each in a different session.
 */
export class Database {
  private readonly url: SecretText
  private readonly fingerprints: readonly string[]
  private readonly logger: Logger | undefined
  private readonly queue = new SerialQueue()
  private client: Client | undefined
  /** The error from the last statement, or undefined if it succeeded. */
  private lastError: Error | undefined
  /** Schema issues that the node could not repair. Health checks do not retry the repair. */
  private schemaIssues: readonly string[] = []
  private loggedIssues = ''
  /** Whether a write failed with a disk-full error and no probe has succeeded since. */
  private isDiskFull = false
  private isClosed = false

  constructor(url: SecretText, { secrets, logger }: DatabaseOptions = {}) {
    this.url = url
    this.fingerprints = (secrets ?? [undefined]).map((secret) => computeFingerprint(secret))
    this.logger = logger
  }

  /** The host, port and database name, for logs. */
  get location(): string {
    return new DatabaseUrl(this.url.reveal()).location
  }

  /** Runs a statement after all earlier ones have finished, and resolves with its rows. */
  async query<Row extends object>(text: string, values: unknown[] = []): Promise<readonly Row[]> {
    return this.queue.run(async () =>
      this.run(async (client) => queryWithRetry<Row>(client, text, values)),
    )
  }

  /**
   * Like `query`, but acts as a circuit breaker: after a failed statement it fails fast until a
   * `query` call succeeds. Requests and shutdown therefore do not wait for a database that is known
   * to be down.
   */
  async queryIfUp<Row extends object>(
    text: string,
    values: unknown[] = [],
  ): Promise<readonly Row[]> {
    if (this.lastError !== undefined) throw this.lastError
    return this.queue.run(async () => {
      if (this.lastError !== undefined) throw this.lastError
      return this.run(async (client) => queryWithRetry<Row>(client, text, values))
    })
  }

  /**
   * Repairs the schema, and rejects if the tables belong to another cluster. Call this before
   * reading tables that may have been replaced.
   */
  async ensureTables(): Promise<void> {
    return this.queue.run(async () => this.run(async (client) => this.ensureTablesOn(client, [])))
  }

  /**
   * Runs a health check: validates the tables and rejects if they are not writable. A failed write
   * check does not trip the circuit breaker in `queryIfUp`.
   */
  async probe(): Promise<void> {
    return this.queue.run(async () => {
      await this.run(async (client) => this.ensureTablesOn(client, this.schemaIssues))
      const text = this.isDiskFull ? WRITE_PROBE + DISK_SPACE_PROBE : WRITE_PROBE
      await this.run(async (client) => client.query(text)).finally(
        () => (this.lastError = undefined),
      )
      this.isDiskFull = false
    })
  }

  close(): void {
    this.isClosed = true
    this.disconnect()
  }

  private async run<Result>(task: (client: Client) => Promise<Result>): Promise<Result> {
    try {
      const result = await task(this.client ?? (await this.openConnection()))
      this.lastError = undefined
      return result
    } catch (error) {
      this.lastError = toError(error)
      this.isDiskFull ||= errorCode(error) === DISK_FULL_CODE
      this.disconnect()
      throw error
    }
  }

  private async openConnection(): Promise<Client> {
    const { values, errors } = new DatabaseUrl(this.url.reveal())
    if (errors.length > 0)
      throw new DatabaseError('url', errors.join('; '), 'fix the URL in state_url')
    const client = await connect(values, (newClient) => this.setClient(newClient))
    await this.ensureTablesOn(client, [])
    return client
  }

  private setClient(client: Client): void {
    this.disconnect()
    if (this.isClosed) throw new Error('the node has stopped')
    this.client = client
    // Handles errors on an idle connection. An in-flight statement rejects on its own.
    client.on('error', () => {
      if (this.client === client) this.disconnect()
    })
  }

  private async ensureTablesOn(client: Client, knownIssues: readonly string[]): Promise<void> {
    this.schemaIssues = await migrateTables(client, knownIssues)
    if (!this.schemaIssues.includes(NO_OWNER_ISSUE)) await claimTables(client, this.fingerprints)
    const reason = this.schemaIssues.join('; ')
    if (reason !== '' && reason !== this.loggedIssues) {
      const fixHint =
        'start one node with a database user that owns the tables, connected to a writable ' +
        'primary'
      this.logger?.warn('the tables are not migrated', {
        database: this.location,
        reason,
        remedy: fixHint,
      })
    }
    this.loggedIssues = reason
  }

  private disconnect(): void {
    const { client } = this
    this.client = undefined
    if (client === undefined) return
    client.end().catch(() => {})
    // Destroy the socket too, because `end` waits for the server, which may never respond.
    client.connection.stream.destroy()
  }
}

async function queryWithRetry<Row extends object>(
  client: Client,
  text: string,
  values: unknown[],
): Promise<readonly Row[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return (await client.query<Row>(text, values)).rows
    } catch (error) {
      if (!CONFLICT_CODES.has(errorCode(error)) || attempt === ATTEMPTS_MAX) throw error
    }
  }
}
