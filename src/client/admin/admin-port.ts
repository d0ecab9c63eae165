import type { IncomingMessage } from 'node:http'
import { portOfError, portWithDefault } from '../../net/http/port-routes.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { toError } from '../../std/errors.ts'
import { networkError } from '../../net/outbound/route.ts'
import { DialError, refusal } from '../../net/outbound/dial-error.ts'
import { readText, sendRequest } from '../../net/outbound/http-request.ts'
import { onAbort } from '../connect/abort-hooks.ts'
import { authorizationFields } from '../connect/authorization-fields.ts'
import { connectError } from '../connect/connect-error.ts'
import type { TokenSource } from '../connect/connect-options.ts'
import { abortedBy } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'

/** How to reach an admin port. */
export interface AdminTarget {
  /** http or https; the API is below its path. */
  readonly url: URL
  readonly token: TokenSource | undefined
  readonly tls: ClientTls | undefined
  readonly proxyUrl: URL | 'none' | undefined
  /** How long a response may take to begin. */
  readonly timeoutMs: number
  /** Ends all requests. */
  readonly signal: AbortSignal | undefined
}

/** What is asked for: a path below `/api/v1`, its query, and further header fields. */
export interface AdminQuestion {
  readonly path: string
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string>>
  /** The part of the time that the node itself was asked to wait. */
  readonly waitMs?: number
}

/** Reads from the API of a node. Everything that fails rejects with a PikoError. */
export class AdminPort {
  readonly signal: AbortSignal | undefined
  private readonly target: AdminTarget

  constructor(target: AdminTarget) {
    this.target = target
    this.signal = target.signal
  }

  /** The JSON document that a node responds with. */
  async read(question: AdminQuestion): Promise<unknown> {
    const response = await this.open(question)
    try {
      return JSON.parse(await readText(response)) as unknown
    } catch (cause) {
      throw this.signal?.aborted === true
        ? abortedBy(this.signal)
        : new PikoError('connection-lost', 'the response is incomplete', { cause })
    }
  }

  /** Resolves with the head of a response whose status is 200. */
  async open({ path, query = {}, headers, waitMs = 0 }: AdminQuestion): Promise<IncomingMessage> {
    const { url: base, token, tls, proxyUrl, signal } = this.target
    const url = new URL(`${base.href.replace(/\/$/, '')}/api/v1/${path}`)
    for (const [name, value] of Object.entries(query)) {
      if (value !== undefined) url.searchParams.set(name, String(value))
    }
    const timeoutMs = this.target.timeoutMs + waitMs
    const attempt = new AbortController()
    const forget = onAbort(signal, () => attempt.abort())
    const late = new DialError('network', `no response from ${base.origin} in ${timeoutMs} ms`)
    const timer = setTimeout(() => attempt.abort(late), timeoutMs)
    try {
      const fields = await authorizationFields(token, { timeoutMs, signal: attempt.signal })
      const sent = { ...headers, ...fields }
      const response = await sendRequest({
        url,
        headers: sent,
        tls,
        proxyUrl,
        signal: attempt.signal,
      })
      if (response.statusCode !== 200) throw await refusal(response)
      response.once('close', forget)
      return response
    } catch (thrown) {
      forget()
      if (signal?.aborted === true) throw abortedBy(signal)
      throw adminError(attempt.signal.aborted ? late : thrown, this.target)
    } finally {
      clearTimeout(timer)
    }
  }
}

function adminError(thrown: unknown, { url, tls }: AdminTarget): PikoError {
  if (thrown instanceof PikoError) return thrown
  if (!(thrown instanceof DialError)) {
    return connectError(networkError({ url, tls }, toError(thrown), url.origin))
  }
  const { message, status, error, cause } = thrown
  const port = portOfError(error)
  if (port !== undefined && port !== 'admin') {
    const advice = `set the URL to its ${portWithDefault('admin')}`
    return new PikoError('rejected', `${url.host} is the ${port} port of a Piko node; ${advice}`)
  }
  // Only a node says in JSON why it refuses.
  const isFromNode = error !== undefined
  return connectError(new DialError(thrown.code, message, { status, error, isFromNode, cause }))
}
