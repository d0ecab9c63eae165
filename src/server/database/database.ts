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
 * PostgreSQL's codes for a deadlock and for a serialization failure, which occurs if the database's
 * default isolation is stricter than read committed. The statement was rolled back, so it is safe
 * to run it again.
 */
const CONFLICT_CODES: ReadonlySet<string | undefined> = new Set(['40P01', '40001'])
const TRIES_MAX = 50

const DISK_FULL = '53100'

/**
 * Needs what writes need, and changes nothing. The statements without rows check the user's rights,
 * and the update of the head is a real commit. As that needs no new page, a series that exceeds
 * `work_mem` asks the disk for 70 kB in a temporary file. For the order, see `LOCKS_IN_ORDER`.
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

/** Writes a row of 64 kB and takes it back. A quota on the tables spares temporary files. */
const PROBE_FOR_ROOM = `
  DO $$ BEGIN
    INSERT INTO piko_records SELECT '', '', -1, NULL, string_agg(md5(random()::text), '')
    FROM generate_series(1, 2000);
    RAISE no_data_found;
  EXCEPTION WHEN no_data_found THEN NULL;
  END $$`

interface DatabaseOptions {
  /** `cluster.secret`, and then `cluster.previous_secrets`. */
  readonly secrets?: readonly [SecretText, ...SecretText[]]
  readonly logger?: Logger
}

/**
 * The node's one connection to the PostgreSQL of `state_url`. Statements run one at a time, in the
 * order of the calls. The first one connects, and inspects the tables.
 *
 * Any failure closes the connection, and the next statement opens a new one. That is how the node
 * finds a new primary after a failover, and uses a new password from the URL's file. A statement
 * that rejects may still have been committed, for example if its response was lost or came too
 * late.
 *
 * No statement relies on session state, so a pooler may run each one in a different session.
 */
export class Database {
  private readonly url: SecretText
  private readonly marks: readonly string[]
  private readonly logger: Logger | undefined
  private readonly queue = new SerialQueue()
  private client: Client | undefined
  /** The error of the last statement; undefined if that statement succeeded. */
  private failure: Error | undefined
  /** What the tables lack, and the node cannot mend. Probes do not try again. */
  private lacks: readonly string[] = []
  private loggedLacks = ''
  /** Whether a write has found no room, and no probe has found some since. */
  private isFull = false
  private isClosed = false

  constructor(url: SecretText, { secrets, logger }: DatabaseOptions = {}) {
    this.url = url
    this.marks = (secrets ?? [undefined]).map((secret) => markOf(secret))
    this.logger = logger
  }

  /** Host, port and database, for logs. */
  get place(): string {
    return new DatabaseUrl(this.url.reveal()).place
  }

  /** Runs a statement after all earlier ones have finished, and resolves with its rows. */
  async query<Row extends object>(text: string, values: unknown[] = []): Promise<readonly Row[]> {
    return this.queue.run(async () => this.run(async (client) => rowsOf<Row>(client, text, values)))
  }

  /**
   * Works like `query`, but rejects at once if the last statement failed, until a call of `query`
   * succeeds. This keeps requests and the node's shutdown from waiting for a database that is known
   * to be down.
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
   * Mends the tables, and rejects if they are another cluster's. Call it before reading tables that
   * may have been replaced.
   */
  async inspect(): Promise<void> {
    return this.queue.run(async () => this.run(async (client) => this.inspectWith(client, [])))
  }

  /** Inspects the tables, and rejects if they take no writes. `queryIfUp` tries on after that. */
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
    // This covers errors of an idle connection. A statement in flight rejects by itself.
    client.on('error', () => {
      if (this.client === client) this.disconnect()
    })
  }

  private async inspectWith(client: Client, known: readonly string[]): Promise<void> {
    this.lacks = await mendTables(client, known)
    if (!this.lacks.includes(NO_OWNER)) await claimTables(client, this.marks)
    const reason = this.lacks.join('; ')
    if (reason !== '' && reason !== this.loggedLacks) {
      const remedy = 'start one node as the owner of the tables, on a database that takes writes'
      this.logger?.warn('the tables are not migrated', { database: this.place, reason, remedy })
    }
    this.loggedLacks = reason
  }

  private disconnect(): void {
    const { client } = this
    this.client = undefined
    if (client === undefined) return
    client.end().catch(() => {})
    // `end` alone would wait for the server, which may never answer.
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
