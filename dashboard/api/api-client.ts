import { signal } from '@preact/signals'
import { readServerError, type ServerErrorCode } from '#core/protocol/error-strings.ts'
import type { WriteResult } from '#server/state/records/record-backend.ts'

const TOKEN_STORAGE_KEY = 'piko-token'

/** The request timeout. It must exceed the two seconds that a node waits for its peers. */
const REQUEST_TIMEOUT_MS = 10_000

export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'

/** A failed API request. */
export class ApiFailure extends Error {
  override readonly name = 'ApiFailure'
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number
  /** The code of the node's error, if it is known. */
  readonly code: ServerErrorCode | undefined

  constructor(
    status: number,
    message: string,
    options?: ErrorOptions & { code?: ServerErrorCode | undefined },
  ) {
    super(message, options)
    this.status = status
    this.code = options?.code
  }
}

/** Returns the error message of a failed call. */
export function describeFailure(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/**
 * The admin API client. The token is stored per tab and sent only in the `x-piko-authorization`
 * header, which leaves `Authorization` free for a reverse proxy in front of the admin port.
 */
export class ApiClient {
  private readonly baseUrl: string
  /** The bearer token, or '' if there is none. */
  readonly token = signal(sessionStorage.getItem(TOKEN_STORAGE_KEY) ?? '')
  /**
   * The result of the last write to a replicated record. The dashboard shows a warning if the write
   * was not fully replicated or saved. Dismissing the warning clears this value.
   */
  readonly lastWrite = signal<WriteResult | undefined>(undefined)
  /** How far the node's clock is ahead of the browser's. */
  private clockSkewMs = 0

  /**
   * Creates a client. `baseUrl` is the prefix of all API paths. The URL is relative, which lets a
   * reverse proxy serve the dashboard under a path prefix.
   */
  constructor(baseUrl: string) {
    this.baseUrl = baseUrl
  }

  /** The current time on the node, so that ages are correct even if the local clock is wrong. */
  get nowMs(): number {
    return Date.now() + this.clockSkewMs
  }

  setToken(token: string): void {
    if (token === '') sessionStorage.removeItem(TOKEN_STORAGE_KEY)
    else sessionStorage.setItem(TOKEN_STORAGE_KEY, token)
    this.token.value = token
  }

  /** Sends a JSON request. `body` is ignored for GET. Rejects with an ApiFailure. */
  async call<Document>(method: Method, path: string, body: object = {}): Promise<Document> {
    const response = await this.send(path, {
      method,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      ...(method !== 'GET' && {
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }),
    })
    try {
      const result = (await response.json()) as object
      const isWrite = method !== 'GET' && !('dry_run' in result)
      if (isWrite && 'durable' in result) this.lastWrite.value = result as WriteResult
      return result as Document
    } catch (cause) {
      throw new ApiFailure(response.status, 'the response was incomplete', { cause })
    }
  }

  /** Opens a server-sent event stream. Rejects with an ApiFailure. */
  async openEventStream(
    path: string,
    lastEventId: string,
    abortSignal: AbortSignal,
  ): Promise<Response> {
    const headers = lastEventId === '' ? {} : { 'last-event-id': lastEventId }
    return this.send(path, { signal: abortSignal, headers })
  }

  private async send(path: string, request: RequestInit): Promise<Response> {
    const headers = new Headers(request.headers)
    const token = this.token.value
    // Other characters are in no token, and `Headers` throws on some of them.
    if (/[^ -~]/.test(token)) throw new ApiFailure(401, 'invalid token')
    if (token !== '') headers.set('x-piko-authorization', `Bearer ${token}`)
    const pendingResponse = fetch(`${this.baseUrl}${path}`, { ...request, headers })
    const response = await pendingResponse.catch((cause: unknown) => {
      const isWrite = (request.method ?? 'GET') !== 'GET' && !path.includes('dry_run=true')
      const caveat = isWrite ? '; the change may have been applied' : ''
      throw new ApiFailure(0, `the node is not responding${caveat}`, { cause })
    })
    const date = Date.parse(response.headers.get('date') ?? '')
    if (!Number.isNaN(date)) this.updateClockSkew(date)
    if (response.ok) return response
    throw await readFailure(response)
  }

  /**
   * Estimates the clock skew from the `Date` header. Skew under 2 s is ignored, because the header
   * has one-second resolution.
   */
  private updateClockSkew(dateMs: number): void {
    const skewMs = dateMs + 500 - Date.now()
    this.clockSkewMs = Math.abs(skewMs) < 2_000 ? 0 : skewMs
  }
}

/** Reads an error response. Without a JSON body, as from a reverse proxy, reports the status. */
async function readFailure(response: Response): Promise<ApiFailure> {
  const { status, statusText } = response
  const error = readServerError(await response.json().catch(() => undefined))
  const message = error?.message ?? `status ${status} ${statusText}`.trim()
  return new ApiFailure(status, message, { code: error?.code })
}
