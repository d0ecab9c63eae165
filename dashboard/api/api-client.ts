import { signal } from '@preact/signals'
import type { Written } from '../../src/server/records/record-backend.ts'

const TOKEN_KEY = 'piko-token'

/** Longer than the two seconds that a node gives the others. */
const TIMEOUT_MS = 10_000

export type Method = 'GET' | 'POST' | 'PATCH' | 'DELETE'

/** Why a request to the API gave no document. */
export class ApiFailure extends Error {
  override readonly name = 'ApiFailure'
  /** 0 when no response came. */
  readonly status: number

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options)
    this.status = status
  }
}

/** The reason of a failed call, as the node gave it. */
export function describeFailure(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/**
 * Sends requests to the API. The token stays in this tab and leaves it in a header field only:
 * `x-piko-authorization`, so that a proxy before the port may ask for credentials of its own.
 */
export class ApiClient {
  private readonly base: string
  /** '' without one. */
  readonly token = signal(sessionStorage.getItem(TOKEN_KEY) ?? '')
  /** The response to the last write of a shared record, until the operator dismisses it. */
  readonly written = signal<Written | undefined>(undefined)
  /** How far the clock of the node is ahead of this machine's. */
  private clockAheadMs = 0

  /** `base` precedes all paths. It is relative, so that a proxy may add a path before it. */
  constructor(base: string) {
    this.base = base
  }

  /** The time as the node has it: ages are then right on a machine whose clock is wrong. */
  get nowMs(): number {
    return Date.now() + this.clockAheadMs
  }

  setToken(token: string): void {
    if (token === '') sessionStorage.removeItem(TOKEN_KEY)
    else sessionStorage.setItem(TOKEN_KEY, token)
    this.token.value = token
  }

  /** `body` belongs to methods that change something. Rejects with an ApiFailure. */
  async call<Document>(method: Method, path: string, body: object = {}): Promise<Document> {
    const response = await this.send(path, {
      method,
      signal: AbortSignal.timeout(TIMEOUT_MS),
      ...(method !== 'GET' && {
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }),
    })
    try {
      const result = (await response.json()) as object
      if (method !== 'GET' && 'durable' in result) this.written.value = result as Written
      return result as Document
    } catch (cause) {
      throw new ApiFailure(response.status, 'the response broke off', { cause })
    }
  }

  /** Begins to read events. Rejects with an ApiFailure. */
  async open(path: string, lastEventId: string, ended: AbortSignal): Promise<Response> {
    const headers = lastEventId === '' ? {} : { 'last-event-id': lastEventId }
    return this.send(path, { signal: ended, headers })
  }

  private async send(path: string, request: RequestInit): Promise<Response> {
    const headers = new Headers(request.headers)
    const token = this.token.value
    if (token !== '') headers.set('x-piko-authorization', `Bearer ${token}`)
    const sent = fetch(`${this.base}${path}`, { ...request, headers })
    const response = await sent.catch((cause: unknown) => {
      throw new ApiFailure(0, 'the node does not respond', { cause })
    })
    const date = Date.parse(response.headers.get('date') ?? '')
    if (!Number.isNaN(date)) this.compareClocks(date)
    if (response.ok) return response
    throw new ApiFailure(response.status, await errorOf(response))
  }

  /** `Date` has whole seconds: a smaller difference is none. */
  private compareClocks(dateMs: number): void {
    const aheadMs = dateMs + 500 - Date.now()
    this.clockAheadMs = Math.abs(aheadMs) < 2_000 ? 0 : aheadMs
  }
}

/** The `error` of the body. A proxy before the port may send another one. */
async function errorOf(response: Response): Promise<string> {
  try {
    const { error } = (await response.json()) as { error?: unknown }
    if (typeof error === 'string') return error
  } catch {
    // Not JSON.
  }
  return `status ${response.status} ${response.statusText}`.trim()
}
