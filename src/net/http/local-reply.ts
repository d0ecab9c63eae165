import { STATUS_CODES } from 'node:http'
import { fieldValue } from '../../http/fields.ts'

/** A response that Piko makes itself: an error, a redirect, a page or a document. */
export interface LocalReply {
  readonly status: number
  readonly error: string
  /**
   * The first two kinds differ in content type and line end, as in the Go Piko. The third has
   * no body of Piko's.
   */
  readonly kind: 'gateway' | 'request' | 'empty'
  /** Why a request failed, for the metrics. Without it, Piko refused the request. */
  readonly cause?: ErrorCause
  /** The exact failure, for logs. The client gets it as `reason` if `showsDetail`. */
  readonly detail?: string | undefined
  readonly showsDetail?: boolean
  /** The service reset the request with this code, which an HTTP/2 client gets in its place. */
  readonly resetCode?: number | undefined
  /** The body, in place of `error`, for clients that read a format of their own. */
  readonly json?: object
  /** With the kind `empty`: a body of any type, which `fields` name. */
  readonly body?: string | Uint8Array
  /** Additional fields. */
  readonly fields?: ReplyFields
}

/** A field with several values is sent once for each. */
export type ReplyFields = Readonly<Record<string, string | readonly string[]>>

/**
 * Every cause for which a request does not get the whole response of its service. They are the
 * `reason` of `piko_proxy_errors_total`: dashboards and alerts use these names.
 */
export const ERROR_CAUSES = [
  /** No agent or SDK program serves the endpoint. */
  'no_upstreams',
  /** An agent could not connect to its service. */
  'service_unreachable',
  /** The service ended the connection without a whole response, or sent something else. */
  'service_failed',
  /** The response did not begin in time. */
  'timeout',
  /** The tunnel to the agent was lost. */
  'tunnel_lost',
  /** The request was on its way over another node, and the connection to it failed. */
  'relay',
  /** Piko refused the request: it was malformed, not permitted, or beyond a limit. */
  'refused',
  /** The client left before it had the whole response, or before it had sent its whole body. */
  'client_closed',
  /** The client sent its request too slowly. */
  'client_timeout',
] as const
export type ErrorCause = (typeof ERROR_CAUSES)[number]

/** Clients of the Go Piko rely on status, text and form. */
export const ERROR_REPLIES = {
  missingEndpoint: { status: 400, error: 'missing endpoint id', kind: 'request' },
  cutBody: {
    status: 400,
    error: 'the request body ended early',
    kind: 'request',
    cause: 'client_closed',
  },
  requestTimeout: {
    status: 408,
    error: 'request timeout',
    kind: 'request',
    cause: 'client_timeout',
  },
  unknownExpectation: { status: 417, error: 'unknown expectation', kind: 'request' },
  noUpstream: {
    status: 502,
    error: 'no available upstreams',
    kind: 'gateway',
    cause: 'no_upstreams',
  },
  ambiguous: { status: 502, error: 'ambiguous endpoint', kind: 'gateway' },
  sharedLogin: {
    status: 502,
    error: 'the agent shares connections between clients: it takes no NTLM or Negotiate login',
    kind: 'gateway',
  },
  unreachable: {
    status: 502,
    error: 'upstream unreachable',
    kind: 'gateway',
    cause: 'service_failed',
  },
  timeout: { status: 504, error: 'upstream timeout', kind: 'gateway', cause: 'timeout' },
  loop: {
    status: 508,
    error: 'the request has passed Piko 10 times: a listener forwards to Piko itself',
    kind: 'request',
  },
} as const satisfies Record<string, LocalReply>

/** A response with any status, fields and body. The caller makes sure that the fields are valid. */
export function localReply(
  status: number,
  fields: ReplyFields = {},
  body: string | Uint8Array = '',
): LocalReply {
  return { status, error: 'local reply', kind: 'empty', fields, body }
}

/** A 200 with a JSON document that is not to be cached. */
export function jsonReply(document: unknown): LocalReply {
  const fields = { 'content-type': 'application/json; charset=utf-8', 'cache-control': 'no-store' }
  return localReply(200, fields, JSON.stringify(document))
}

/** The refusal of a request, with the reason as JSON. */
export function requestError(status: number, error: string): LocalReply {
  return { status, error, kind: 'request' }
}

export function badRequest(error: string): LocalReply {
  return requestError(400, error)
}

/**
 * Whether the connection closes after the response: the request was malformed, or its body may
 * still arrive, so that the next request cannot be found.
 */
export function closesConnection({ status }: LocalReply): boolean {
  switch (status) {
    case 400:
    case 408:
    case 413:
    case 414:
    case 417:
    case 426:
    case 431:
    case 501:
    case 508:
      return true
    default:
      return false
  }
}

/** The fields (in Node's raw form) and the body of a response. */
export function renderReply(reply: LocalReply): { fields: string[]; body: Buffer } {
  const more = Object.entries(reply.fields ?? {}).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => [name, value]),
  )
  // RFC 9110 §8.6: these have neither a body nor its length.
  if (reply.status === 204 || reply.status === 304) return { fields: more, body: Buffer.alloc(0) }
  if (reply.kind === 'empty') {
    const body = Buffer.from(reply.body ?? '')
    return { fields: ['Content-Length', String(body.length), ...more], body }
  }
  const reason = reply.showsDetail === true ? reply.detail : undefined
  const json = JSON.stringify(reply.json ?? { error: reply.error, reason })
  const gateway = reply.kind === 'gateway'
  const body = Buffer.from(gateway ? `${json}\n` : json)
  const fields = ['Content-Type', gateway ? 'application/json' : 'application/json; charset=utf-8']
  if (gateway) fields.push('X-Content-Type-Options', 'nosniff')
  // RFC 9110 §15.5.2: a 401 names the required scheme.
  if (reply.status === 401 && fieldValue(more, 'www-authenticate') === undefined) {
    fields.push('WWW-Authenticate', 'Bearer')
  }
  // RFC 9110 §15.5.22: a 426 names the required protocol.
  if (reply.status === 426) fields.push('Connection', 'close, upgrade', 'Upgrade', 'websocket')
  fields.push('Content-Length', String(body.length))
  fields.push(...more)
  return { fields, body }
}

/** The response as bytes for a plain socket, which closes after it. */
export function replyBytes(reply: LocalReply): Buffer {
  const { fields, body } = renderReply(reply)
  if (reply.status !== 426) fields.push('Connection', 'close')
  let head = `HTTP/1.1 ${reply.status} ${STATUS_CODES[reply.status] ?? ''}\r\n`
  for (let i = 0; i < fields.length; i += 2) head += `${fields[i]}: ${fields[i + 1]}\r\n`
  return Buffer.concat([Buffer.from(`${head}\r\n`, 'latin1'), body])
}

/**
 * The status of a request whose client left before the response began, in logs and metrics. It was
 * introduced by nginx, and is never sent.
 */
export const CLIENT_CLOSED = { status: 499, reason: 'client closed' } as const

/** The reason in the log when an upstream ended in the middle of its response. */
export const UPSTREAM_BROKE_OFF = 'upstream broke off'
