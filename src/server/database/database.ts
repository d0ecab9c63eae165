import type { Client } from 'pg'
import type { SecretText } from '../../config/schema/secret-text.ts'
import type { Logger } from '../../log/logger.ts'
import { errorCode, toError } from '../../std/errors.ts'
import { SerialQueue } from '../../std/serial-queue.ts'
import { connect } from './connect.ts'
import { DatabaseError } from './database-health.ts'
import { DatabaseUrl } from './database-url.ts'
import { claimTables, markOf } from './table-owner.ts'
import { NO_OWNER, mendTables } from './table-schema.ts'

/**
 * The SQLSTATE codes for a deadlock and a serialization failure. The latter occurs if the default
 * isolation level is stricter than read committed. In both cases the statement was rolled back and
 * is safe to retry.
 */
const CONFLICT_CODES: ReadonlySet<string | undefined> = new Set(['40P01', '40001'])
const TRIES_MAX = 50

const DISK_FULL = '53100'

/**
 * A health check that exercises everything a write needs without changing any data. The statements
 * that match no rows check the user's privileges, and the `piko_head` update forces a real commit.
 * That commit needs no new page, so a series larger than `work_mem` spills 70 kB to a temporary
 * file to test for free disk space. See `LOCKS_IN_ORDER` for the table order.
 */
const PROBE = `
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
 * Inserts a 64 kB row and rolls it back. Needed because a table quota does not apply to temporary
 * files.
 */
const PROBE_FOR_ROOM = `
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
  private readonly marks: readonly string[]
  private readonly logger: Logger | undefined
  private readonly queue = new SerialQueue()
  private client: Client | undefined
  /** The error from the last statement, or undefined if it succeeded. */
  private failure: Error | undefined
  /** Schema issues that the node could not repair. Probes do not retry the repair. */
  private lacks: readonly string[] = []
  private loggedLacks = ''
  /** Whether a write failed with a disk-full error and no probe has succeeded since. */
  private isFull = false
  private isClosed = false

  constructor(url: SecretText, { secrets, logger }: DatabaseOptions = {}) {
    this.url = url
    this.marks = (secrets ?? [undefined]).map((secret) => markOf(secret))
    this.logger = logger
  }

  /** The host, port and database name, for logs. */
  get place(): string {
    return new DatabaseUrl(this.url.reveal()).place
  }

  /** Runs a statement after all earlier ones have finished, and resolves with its rows. */
  async query<Row extends object>(text: string, values: unknown[] = []): Promise<readonly Row[]> {
    return this.queue.run(async () => this.run(async (client) => rowsOf<Row>(client, text, values)))
  }

  /**
   * Like `query`, but fails fast if the last statement failed, until a `query` call succeeds. This
   * keeps requests and shutdown from waiting on a database that is known to be down.
   */
  async queryIfUp<Row extends object>(
    text: string,
    values: unknown[] = [],
  ): Promise<readonly Row[]> {
    if (this.failure !== undefined) throw this.failure
    return this.queue.run(async () => {
      if (this.failure !== undefined) throw this.failure
      return this.run(async (client) => rowsOf<Row>(client, text, values))
    })
  }

  /**
   * Repairs the schema, and rejects if the tables belong to another cluster. Call this before
   * reading tables that may have been replaced.
   */
  async inspect(): Promise<void> {
    return this.queue.run(async () => this.run(async (client) => this.inspectWith(client, [])))
  }

  /**
   * Validates the tables and rejects if they are not writable. A failed write check does not make
   * `queryIfUp` fail fast.
   */
  async probe(): Promise<void> {
    return this.queue.run(async () => {
      await this.run(async (client) => this.inspectWith(client, this.lacks))
      const text = this.isFull ? PROBE + PROBE_FOR_ROOM : PROBE
      await this.run(async (client) => client.query(text)).finally(() => (this.failure = undefined))
      this.isFull = false
    })
  }

  close(): void {
    this.isClosed = true
    this.disconnect()
  }

  private async run<Result>(work: (client: Client) => Promise<Result>): Promise<Result> {
    try {
      const result = await work(this.client ?? (await this.open()))
      this.failure = undefined
      return result
    } catch (error) {
      this.failure = toError(error)
      this.isFull ||= errorCode(error) === DISK_FULL
      this.disconnect()
      throw error
    }
  }

  private async open(): Promise<Client> {
    const { values, mistakes } = new DatabaseUrl(this.url.reveal())
    if (mistakes.length > 0)
      throw new DatabaseError('url', mistakes.join('; '), 'correct state_url')
    const client = await connect(values, (dialing) => this.adopt(dialing))
    await this.inspectWith(client, [])
    return client
  }

  private adopt(client: Client): void {
    this.disconnect()
    if (this.isClosed) throw new Error('the node has stopped')
    this.client = client
    // Handles errors on an idle connection. An in-flight statement rejects on its own.
    client.on('error', () => {
      if (this.client === client) this.disconnect()
    })
  }

  private async inspectWith(client: Client, known: readonly string[]): Promise<void> {
    this.lacks = await mendTables(client, known)
    if (!this.lacks.includes(NO_OWNER)) await claimTables(client, this.marks)
    const reason = this.lacks.join('; ')
    if (reason !== '' && reason !== this.loggedLacks) {
      const remedy = 'start one node as the owner of the tables, connected to a writable database'
      this.logger?.warn('the tables are not migrated', { database: this.place, reason, remedy })
    }
    this.loggedLacks = reason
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

async function rowsOf<Row extends object>(
  client: Client,
  text: string,
  values: unknown[],
): Promise<readonly Row[]> {
  for (let tries = 1; ; tries++) {
    try {
      return (await client.query<Row>(text, values)).rows
    } catch (error) {
      if (!CONFLICT_CODES.has(errorCode(error)) || tries === TRIES_MAX) throw error
    }
  }
}
