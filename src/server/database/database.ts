import type { Client } from 'pg'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { errorCode, toError } from '../../std/errors.ts'
import { connectionStrings, placeOf } from './database-url.ts'
import { migrate } from './migrations.ts'

/** For a connection, and for each statement. */
const TIMEOUT_MS = 5_000

/**
 * A statement that lost against another one has changed nothing, and is run again: a deadlock, or
 * a serialization failure where the database's isolation is stricter than read committed.
 */
const LOST: ReadonlySet<string | undefined> = new Set(['40P01', '40001'])
const TRIES_MAX = 50

/** `pg` gives this error no code. */
const NO_TLS = 'The server does not support SSL connections'

/**
 * One connection to the PostgreSQL of `state_url`, with its tables in place. After any failure the
 * next statement makes a new one: it may reach a new primary, with a new password from the file.
 * Nothing is kept in the session, so a pooler may give each statement to another one.
 */
export class Database {
  private readonly url: SecretText
  private client: Client | undefined
  private work: Promise<unknown> = Promise.resolve()
  private failure: Error | undefined
  private isClosed = false

  constructor(url: SecretText) {
    this.url = url
  }

  /** For logs: without the password. */
  get place(): string {
    return placeOf(this.url.reveal())
  }

  /** Runs a statement, after those that came before it. */
  async query<Row extends object>(text: string, values: unknown[] = []): Promise<readonly Row[]> {
    return this.inTurn(async () => this.run<Row>(text, values))
  }

  /**
   * The same, but fails at once after a failure, until a `query` succeeds: neither a caller nor the
   * stop of the node should wait for a database that is known to be silent.
   */
  async queryIfUp<Row extends object>(
    text: string,
    values: unknown[] = [],
  ): Promise<readonly Row[]> {
    const check = (): void => {
      if (this.failure !== undefined) throw this.failure
    }
    check()
    return this.inTurn(async () => {
      check()
      return this.run<Row>(text, values)
    })
  }

  close(): void {
    this.isClosed = true
    this.drop()
  }

  private async inTurn<Result>(run: () => Promise<Result>): Promise<Result> {
    const result = this.work.then(run)
    this.work = result.then(
      () => (this.failure = undefined),
      (error: unknown) => {
        this.failure = toError(error)
        this.drop()
      },
    )
    return result
  }

  private async run<Row extends object>(text: string, values: unknown[]): Promise<readonly Row[]> {
    const client = this.client ?? (await this.open())
    for (let tries = 1; ; tries++) {
      try {
        return (await client.query<Row>(text, values)).rows
      } catch (error) {
        if (!LOST.has(errorCode(error)) || tries === TRIES_MAX) throw error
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
    this.drop()
    if (this.isClosed) throw new Error('the node has stopped')
    const client = new pg.Client({
      connectionString,
      fallback_application_name: 'piko',
      connectionTimeoutMillis: TIMEOUT_MS,
      query_timeout: TIMEOUT_MS,
    })
    this.client = client
    // A statement in flight fails by itself.
    client.on('error', () => {
      if (this.client === client) this.drop()
    })
    await client.connect()
    return client
  }

  private drop(): void {
    const { client } = this
    this.client = undefined
    if (client === undefined) return
    client.end().catch(() => {})
    // `end` waits for the server, which may be silent.
    client.connection.stream.destroy()
  }
}
