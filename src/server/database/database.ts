import type { Client } from 'pg'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { errorCode, toError } from '../../std/errors.ts'
import { SerialQueue } from '../../std/serial-queue.ts'
import { connectionStrings, placeOf } from './database-url.ts'
import { migrate } from './migrations.ts'

/** The time limit for connecting, and for each statement. */
const TIMEOUT_MS = 5_000

/**
 * PostgreSQL's codes for a deadlock and for a serialization failure, which occurs if the database's
 * default isolation is stricter than read committed. The statement was rolled back, so it is safe
 * to run it again.
 */
const CONFLICT_CODES: ReadonlySet<string | undefined> = new Set(['40P01', '40001'])
const TRIES_MAX = 50

/** `pg` gives this error no code, so only its message identifies it. */
const NO_TLS = 'The server does not support SSL connections'

/**
 * The node's one connection to the PostgreSQL of `state_url`. Statements run one at a time, in the
 * order of the calls. The first one connects, and creates or migrates the tables.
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
  private readonly queue = new SerialQueue()
  private client: Client | undefined
  /** The error of the last statement; undefined if that statement succeeded. */
  private failure: Error | undefined
  private isClosed = false

  constructor(url: SecretText) {
    this.url = url
  }

  /** Host, port and database, for logs. */
  get place(): string {
    return placeOf(this.url.reveal())
  }

  /** Runs a statement after all earlier ones have finished, and resolves with its rows. */
  async query<Row extends object>(text: string, values: unknown[] = []): Promise<readonly Row[]> {
    return this.queue.run(async () => this.run<Row>(text, values))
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
      return this.run<Row>(text, values)
    })
  }

  close(): void {
    this.isClosed = true
    this.disconnect()
  }

  private async run<Row extends object>(text: string, values: unknown[]): Promise<readonly Row[]> {
    try {
      const rows = await this.execute<Row>(text, values)
      this.failure = undefined
      return rows
    } catch (error) {
      this.failure = toError(error)
      this.disconnect()
      throw error
    }
  }

  private async execute<Row extends object>(text: string, values: unknown[]): Promise<Row[]> {
    const client = this.client ?? (await this.open())
    for (let tries = 1; ; tries++) {
      try {
        return (await client.query<Row>(text, values)).rows
      } catch (error) {
        if (!CONFLICT_CODES.has(errorCode(error)) || tries === TRIES_MAX) throw error
      }
    }
  }

  private async open(): Promise<Client> {
    const [preferred, plain] = connectionStrings(this.url.reveal())
    const client = await this.connect(preferred).catch(async (error: unknown) => {
      const lacksTls = errorCode(error) === undefined && toError(error).message === NO_TLS
      if (plain === undefined || !lacksTls) throw error
      return this.connect(plain)
    })
    await migrate(client)
    return client
  }

  private async connect(connectionString: string): Promise<Client> {
    const { default: pg } = await import('pg')
    this.disconnect()
    if (this.isClosed) throw new Error('the node has stopped')
    const client = new pg.Client({
      connectionString,
      fallback_application_name: 'piko',
      connectionTimeoutMillis: TIMEOUT_MS,
      query_timeout: TIMEOUT_MS,
    })
    this.client = client
    // This covers errors of an idle connection. A statement in flight rejects by itself.
    client.on('error', () => {
      if (this.client === client) this.disconnect()
    })
    await client.connect()
    return client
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
