import { hash } from 'node:crypto'
import { shapeValidator, tryParseJson } from '#std/shape.ts'

/** What an agent gives the client end of a new connection, in the `ticket` frame. */
export interface Ticket {
  /** Identifies the listener. See `toListenerAddress`. */
  readonly address: string
  /** Identifies the connection: 128 random bits in hexadecimal. */
  readonly secret: string
  /** How long the agent waits for a resume. */
  readonly timeoutMs: number
}

export type ConnectionRef = Pick<Ticket, 'address' | 'secret'>

export interface ResumeAttempt extends ConnectionRef {
  /** Increases with each attempt, so that a delayed one cannot replace a newer path. */
  readonly attempt: number
}

/** Asks an agent to make a new connection resumable. */
export interface ResumeOffer {
  /**
   * A hash of the caller, endpoint and target, which the entry node computes again for each resume.
   * Empty if the entry node itself is the client end.
   */
  readonly binding: string
  /** Whom buffers and detached connections are charged to: the caller, or else the client IP. */
  readonly client: string
  readonly timeoutMs: number
}

/** An offer as the node with the tunnel completes it. */
export interface TunnelOffer extends ResumeOffer {
  /** When frames begin: at once, when the service is connected, or with the HTTP response. */
  readonly startsAt: 'open' | 'confirm' | 'response'
  /** The length of the PROXY protocol header that follows. */
  readonly prefaceBytes: number
}

export type ResumeRequest = ResumeAttempt & Pick<ResumeOffer, 'binding'>

/** The start of a path on a tunnel or relay. Only nodes write it. */
export type PathRequest = ResumeOffer | ResumeRequest

/**
 * The binding with which a node cancels a detached connection that has lost its access. It matches
 * no offer, so the agent denies the request.
 */
export const CANCEL_BINDING = 'cancel'

const LENGTH_BYTES = 2
export const PATH_REQUEST_BYTES_MAX = 1_024

const asOffer = shapeValidator({ binding: 'text', client: 'text', timeoutMs: 'integer' })
const asResume = shapeValidator({
  binding: 'text',
  address: 'text',
  secret: 'text',
  attempt: 'integer',
})
const asTicket = shapeValidator({ address: 'text', secret: 'text', timeoutMs: 'integer' })
const ATTEMPT_PATTERN = /^([\da-f]{32})\.([\da-f]{32})\.(\d{1,15})$/

/** Derives a listener's public address from its private key (RESUME_KEY_HEADER). */
export function toListenerAddress(key: string): string {
  return hash('sha256', key).slice(0, 32)
}

/** Encodes the request as JSON after a 16-bit length. */
export function encodePathRequest(request: PathRequest | TunnelOffer): Uint8Array {
  const bytes = Buffer.from(`\0\0${JSON.stringify(request)}`)
  bytes.writeUInt16BE(bytes.length - LENGTH_BYTES)
  return bytes
}

export function decodePathRequest(
  bytes: Uint8Array,
): { readonly request: PathRequest; readonly byteLength: number } | 'more' | 'violation' {
  const [high = 0, low = 0] = bytes
  const byteLength = LENGTH_BYTES + high * 256 + low
  if (byteLength > PATH_REQUEST_BYTES_MAX) return 'violation'
  if (bytes.length < byteLength) return 'more'
  const json = tryParseJson(Buffer.from(bytes.subarray(LENGTH_BYTES, byteLength)).toString())
  const request = asResume(json) ?? asOffer(json)
  return request === undefined ? 'violation' : { request, byteLength }
}

export function decodeTicket(body: readonly number[]): Ticket | undefined {
  const ticket = asTicket(tryParseJson(Buffer.from(body).toString()))
  return ticket && parseAttempt(formatAttempt({ ...ticket, attempt: 0 })) && ticket
}

/** Formats the value of RESUME_TICKET_HEADER. */
export function formatAttempt({ address, secret, attempt }: ResumeAttempt): string {
  return `${address}.${secret}.${attempt}`
}

export function parseAttempt(text: string): ResumeAttempt | undefined {
  const [, address, secret = '', attempt] = ATTEMPT_PATTERN.exec(text) ?? []
  return address === undefined ? undefined : { address, secret, attempt: Number(attempt) }
}
