import { fieldValue, isField, type Fields } from '../../http/fields.ts'
import { formatRequestHead } from '../../http1/head/head-writer.ts'
import { withoutHopByHop } from '../../http/hop-by-hop.ts'
import { type EdgeRequest, LOOP_FIELD } from './edge-request.ts'
import { fieldKind } from './identity-fields.ts'

/**
 * Which client identity headers are forwarded to the service (`proxy.forwarded`): none, only
 * X-Forwarded-For, or all of them, as for a trusted proxy.
 */
export type ForwardedPolicy = 'replace' | 'append' | 'trust'

/** What the connection reveals about a request's client. */
export interface ClientInfo {
  readonly address: string
  readonly scheme: 'http' | 'https'
  /** True if the peer is in `proxy.trusted_proxies`. Its client identity headers are then kept. */
  readonly isProxy: boolean
  /** The policy for peers that are not trusted proxies. */
  readonly forwarded: ForwardedPolicy
}

/**
 * Whether a header is kept even if the client's Connection header lists it. Services rely on these
 * for the host, the endpoint or the client's identity.
 */
function isKept(lowerName: string): boolean {
  return lowerName === 'content-length' || fieldKind(lowerName) !== 'ordinary'
}

/**
 * Serializes the request head for the upstream. Removes hop-by-hop headers, adds the X-Forwarded-*
 * headers, and sets `Connection: close`, since each stream carries one request.
 */
export function forwardedHead(
  request: EdgeRequest,
  client: ClientInfo,
  upgrade: string | undefined,
): string {
  const policy = client.isProxy ? 'trust' : client.forwarded
  const received = readFields(withoutHopByHop(request.fields, isKept), policy)
  const { forwardedFor, forwardedHost, forwardedProto } = received
  const fields = withoutCopies(received)
  const before = forwardedFor === '' ? '' : `${forwardedFor}, `
  fields.push('X-Forwarded-For', before + client.address)
  fields.push('X-Forwarded-Host', forwardedHost ?? request.host)
  fields.push('X-Forwarded-Proto', forwardedProto ?? client.scheme)
  const { requestId, vouched } = request
  if (vouched !== undefined) fields.push(...vouched)
  if (requestId?.isClients === false) fields.push('X-Request-Id', requestId.id)
  fields.push(LOOP_FIELD[0], LOOP_FIELD[1])
  if (request.body === 'chunked') fields.push('Transfer-Encoding', 'chunked')
  else if (lacksLength(request)) fields.push('Content-Length', '0')
  if (upgrade === undefined) fields.push('Connection', 'close')
  else fields.push('Connection', 'Upgrade', 'Upgrade', upgrade)
  return formatRequestHead({
    method: request.method,
    target: request.target,
    minorVersion: 1,
    fields: ['Host', request.host, ...fields],
    lines: request.lines,
  })
}

/**
 * Whether `Content-Length: 0` must be added. Methods that expect content send a length even when
 * the body is empty (RFC 9110 §8.6).
 */
function lacksLength({ method, fields }: EdgeRequest): boolean {
  const expectsContent = method === 'POST' || method === 'PUT' || method === 'PATCH'
  return expectsContent && fieldValue(fields, 'content-length') === undefined
}

interface ReceivedFields {
  /** Headers that are forwarded unchanged. */
  readonly fields: Fields
  /** Empty if there is none, or if the policy drops it. */
  forwardedFor: string
  forwardedHost: string | undefined
  forwardedProto: string | undefined
  /** The Piko token from `x-piko-authorization`, if any. */
  token: string
  hasAuthorization: boolean
  hasEndpoint: boolean
}

/** Classifies the client's headers and drops those that the policy does not allow. */
function readFields(fields: Readonly<Fields>, policy: ForwardedPolicy): ReceivedFields {
  const received: ReceivedFields = {
    fields: [],
    forwardedFor: '',
    forwardedHost: undefined,
    forwardedProto: undefined,
    token: '',
    hasAuthorization: false,
    hasEndpoint: false,
  }
  for (let i = 0; i < fields.length; i += 2) {
    readField(received, fields[i] as string, fields[i + 1] as string, policy)
  }
  return received
}

function readField(
  received: ReceivedFields,
  name: string,
  value: string,
  policy: ForwardedPolicy,
): void {
  const kind = fieldKind(name)
  switch (kind) {
    case 'authorization':
      received.hasAuthorization = true
      break
    case 'endpoint':
      // Forward only the header that routing used (readEdgeRequest). A duplicate could have a
      // different value.
      if (received.hasEndpoint || value === '') return
      received.hasEndpoint = true
      break
    case 'token':
      received.token ||= value
      return
    case 'forwarded-for':
      if (policy !== 'replace' && value !== '') {
        received.forwardedFor += received.forwardedFor === '' ? value : `, ${value}`
      }
      return
    case 'forwarded-host':
    case 'forwarded-proto':
      if (policy !== 'trust') return
      if (kind === 'forwarded-host') received.forwardedHost = value
      else received.forwardedProto = value
      return
    case 'identity':
      if (policy !== 'trust') return
      break
    case 'host':
    case 'private':
    case 'look-alike':
      return
    case 'ordinary':
  }
  received.fields.push(name, value)
}

/** Removes any Authorization header that duplicates the Piko token, whatever its scheme. */
function withoutCopies({ fields, token, hasAuthorization }: ReceivedFields): Fields {
  if (token === '' || !hasAuthorization) return fields
  const secret = credentialsOf(token)
  const kept: Fields = []
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (!isField(name, 'authorization') || credentialsOf(value) !== secret) kept.push(name, value)
  }
  return kept
}

/** Returns the part of an Authorization value after the scheme. */
function credentialsOf(value: string): string {
  return value.slice(value.trimEnd().lastIndexOf(' ') + 1).trimEnd()
}
