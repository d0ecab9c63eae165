import { PassThrough } from 'node:stream'
import type { Identity } from '../../../auth/port-gate.ts'
import type { Logger } from '../../../log/logger.ts'
import type { LocalRequest, Reply } from '../../../net/edge/local-request.ts'
import { ERROR_REPLIES, jsonReply, requestError } from '../../../net/http/local-reply.ts'
import {
  isLocalRequest,
  isOfForeignPage,
  type OriginRequest,
} from '../../../net/http/request-origin.ts'
import { peerAddress } from '../../../net/socket/peer-address.ts'
import { describeError } from '../../../std/errors.ts'
import { jsonOf } from '../../../std/shape.ts'
import { API_PREFIX, ApiRoutes, type FoundOperation } from './api-routes.ts'
import { EVENT_FIELDS, EventStream } from './event-stream.ts'
import {
  ApiError,
  type ApiRequest,
  type BoundOperation,
  type DescribedOperation,
  type Scope,
} from './operation.ts'
import { membersJson, type JsonSchema, type Members } from './schema.ts'
import { valueError } from './value-error.ts'

export interface ApiOptions {
  readonly operations: readonly BoundOperation[]
  readonly rules: CallerRules
  readonly logger: Logger
}

/** Large enough for a 64 KiB shared record even if every character is escaped. */
const BODY_BYTES_MAX = 512 * 1024
/** `JSON.parse` accepts any nesting depth, but `JSON.stringify` can overflow the call stack. */
const BODY_DEPTH_MAX = 100

type AuditFields = Readonly<Record<string, string>>

/** An authenticated API request. */
export interface AdmittedRequest {
  readonly request: LocalRequest
  readonly url: URL
  readonly identity: Identity
}

/**
 * The HTTP layer of the admin API. Routes a request to its operation, authorizes the caller,
 * validates the input, and returns the result as JSON or as server-sent events.
 *
 *     request ─▶ route ─▶ authorize ─▶ validate ─▶ respond ─▶ JSON
 *               404, 405     403       400, 415               plus an audit log line for each write
 */
export class Api {
  private readonly options: ApiOptions
  private readonly routes: ApiRoutes

  constructor(options: ApiOptions) {
    this.options = options
    this.routes = new ApiRoutes(options.operations)
  }

  /** Whether the path belongs to the API. */
  static owns(pathname: string): boolean {
    return pathname === API_PREFIX || pathname.startsWith(`${API_PREFIX}/`)
  }

  async handle(admitted: AdmittedRequest): Promise<Reply> {
    const { request, url } = admitted
    const method = request.method === 'HEAD' ? 'GET' : request.method
    const found = this.routes.find(method, url.pathname)
    if ('methods' in found) return routeRefusal(`${method} ${url.pathname}`, found.methods)
    let about: AuditFields = {}
    const result = await this.perform(found, admitted, (fields) => (about = fields))
    if (found.operation.scope === 'write') this.audit(found, admitted, { result, about })
    return result instanceof ApiError ? requestError(result.status, result.error) : result
  }

  private async perform(
    { operation, names }: FoundOperation,
    { request, url, identity: { grant } }: AdmittedRequest,
    tellAudit: (about: AuditFields) => void,
  ): Promise<Reply | ApiError> {
    const refusal = callerError(request, operation.scope, this.options.rules)
    if (refusal !== undefined) return refusal
    const params = readParameters(operation.params ?? {}, names, 'the path')
    if (params instanceof ApiError) return params
    const query = readParameters(operation.query ?? {}, url.searchParams, 'the query')
    if (query instanceof ApiError) return query
    const body = await bodyOf(operation, request)
    if (body instanceof ApiError) return body
    tellAudit({ ...targetFields(query), ...operation.auditFields?.(body) })
    const mayWrite =
      (grant === undefined || grant.admin === 'write') &&
      callerError(request, 'write', this.options.rules) === undefined
    const asked: ApiRequest = { params, query, body, mayWrite, signal: request.signal }
    try {
      if (operation.isStream) return eventsOf(operation, asked, request)
      const result = await operation.respond(asked)
      return result instanceof ApiError ? result : jsonReply(result)
    } catch (error) {
      this.options.logger.error('api request failed', {
        operation: operation.id,
        reason: describeError(error),
      })
      return new ApiError(500, 'internal error; the log of the node has the reason')
    }
  }

  /** Writes an audit log line with the caller, the action, the client IP and the outcome. */
  private audit(
    { operation, names }: FoundOperation,
    { request, identity }: AdmittedRequest,
    { result, about }: { readonly result: unknown; readonly about: AuditFields },
  ): void {
    const isRefused = result instanceof ApiError
    this.options.logger.info('admin action', {
      operation: operation.id,
      ...targetFields(Object.fromEntries(names)),
      ...about,
      ...callerFields(identity),
      'client-ip': peerAddress(request.socket),
      outcome: isRefused ? 'refused' : 'done',
      ...(isRefused && { status: result.status, reason: result.error }),
    })
  }
}

/** Converts an operation's parameters to `target-*` audit log fields. */
function targetFields(values: Readonly<Record<string, unknown>>): AuditFields {
  const named = Object.entries(values).filter(([, value]) => value !== undefined && value !== '')
  return Object.fromEntries(named.map(([name, value]) => [`target-${name}`, String(value)]))
}

function eventsOf(
  operation: BoundOperation,
  asked: ApiRequest,
  { headers }: LocalRequest,
): Reply | ApiError {
  const stream = new PassThrough()
  const close = (): void => void stream.destroy()
  if (asked.signal.aborted) close()
  else asked.signal.addEventListener('abort', close)
  const events = new EventStream<unknown>(stream, headers['last-event-id'] as string | undefined)
  return operation.stream(asked, events) ?? { status: 200, fields: EVENT_FIELDS, stream }
}

/**
 * Reads and validates the request body. Writes always have a JSON body (at least `{}`), and reads
 * have none.
 */
async function bodyOf(
  { scope, body }: DescribedOperation,
  request: LocalRequest,
): Promise<unknown> {
  if (scope !== 'write' && body === undefined) return undefined
  const value = await readJson(request)
  if (value instanceof ApiError || body === undefined) return value
  const error = valueError(body.json, value, 'the body')
  return error === undefined ? value : new ApiError(400, error)
}

/**
 * Reads a JSON request body. Requiring the JSON content type prevents CSRF, because cross-site
 * forms cannot send it.
 */
async function readJson(request: LocalRequest): Promise<unknown> {
  if (!/^application\/json\s*(?:;|$)/i.test(request.headers['content-type'] ?? '')) {
    return new ApiError(415, 'send JSON with content-type: application/json')
  }
  const body = await request.readBody(BODY_BYTES_MAX)
  if (body === 'cut') return new ApiError(400, ERROR_REPLIES.cutBody.error)
  if (body === 'too-large') {
    return new ApiError(413, `the body is longer than ${BODY_BYTES_MAX} bytes`)
  }
  const text = body.toString()
  const value = text.trim() === '' ? {} : jsonOf(text)
  if (value === undefined) return new ApiError(400, 'the body is not valid JSON')
  if (!isDeeper(value, BODY_DEPTH_MAX)) return value
  return new ApiError(400, `the body is nested more than ${BODY_DEPTH_MAX} levels deep`)
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((member) => isDeeper(member, levels - 1))
}

function routeRefusal(asked: string, methods: readonly string[]): Reply {
  const known = `GET ${API_PREFIX}/openapi.json lists all operations`
  if (methods.length === 0)
    return requestError(404, `no operation ${asked.slice(0, 200)}; ${known}`)
  const allow = methods.join(', ')
  return { ...requestError(405, `this path has ${allow} only; ${known}`), fields: { Allow: allow } }
}

interface CallerRules {
  /** Whether the port has no authentication. */
  readonly isOpen: boolean
  /** Whether the port is bound to a loopback address. */
  readonly isLoopbackPort: boolean
}

const FOREIGN_PAGE =
  'pages of other sites may not use the API; a proxy before this port has to keep Host'

const OPEN_PORT =
  'the admin port has no admin.auth and is open to other machines, so it refuses this to every ' +
  'caller, also on its own machine: set admin.bind_addr to a loopback address'
const NOT_DIRECT =
  'without admin.auth this needs a direct request, and this one came through a proxy or by ' +
  'another name than localhost: use localhost or 127.0.0.1 in the URL'

/**
 * Returns an error if the caller may not use an operation with this scope, otherwise undefined. Any
 * token has already been verified. Without authentication, any host that can reach the port is a
 * caller, so operations that expose requests or make changes are restricted to the local machine.
 */
export function callerError(
  request: OriginRequest,
  scope: Scope,
  { isOpen, isLoopbackPort }: CallerRules,
): ApiError | undefined {
  if (isOfForeignPage(request)) return new ApiError(403, FOREIGN_PAGE)
  if (scope === 'read' || !isOpen || (isLoopbackPort && isLocalRequest(request))) return undefined
  const need = scope === 'write' ? 'with the claim piko.admin: write' : 'that reads'
  const cause = isLoopbackPort ? NOT_DIRECT : OPEN_PORT
  return new ApiError(403, `${cause}, or set admin.auth and send a token ${need}`)
}

/** Returns the audit log fields that identify the caller. */
function callerFields({ grant, tenantId }: Identity): Readonly<Record<string, string>> {
  if (grant === undefined) return { caller: 'local' }
  const { subject, tokenId } = grant
  return {
    caller: subject ?? 'token without sub',
    ...(tokenId !== undefined && { 'token-id': tokenId }),
    ...(tenantId !== '' && { 'tenant-id': tenantId }),
  }
}

type Values = Readonly<Record<string, unknown>>

/**
 * Parses and validates path or query parameters against their schemas, applying defaults. Lists are
 * comma-separated.
 */
export function readParameters(
  members: Members,
  texts: Iterable<readonly [name: string, text: string]>,
  at: string,
): Values | ApiError {
  const values: Record<string, unknown> = {}
  for (const [name, { json }] of Object.entries(members)) {
    if (json.default !== undefined) values[name] = json.default
  }
  for (const [name, text] of texts) {
    const schema = Object.hasOwn(members, name) ? members[name] : undefined
    // An unknown parameter is kept as a string and rejected by the validation below.
    Object.defineProperty(values, name, {
      value: schema === undefined ? text : valueOf(schema.json, text),
      enumerable: true,
      configurable: true,
    })
  }
  const error = valueError(membersJson(members), values, at)
  return error === undefined ? values : new ApiError(400, error)
}

function valueOf({ type, items = {} }: JsonSchema, text: string): unknown {
  switch (type) {
    case 'integer':
    case 'number':
      return text.trim() === '' ? Number.NaN : Number(text)
    case 'boolean':
      // A bare `?flag` means true.
      return text === '' || text === 'true' ? true : text === 'false' ? false : text
    case 'array':
      return text === '' ? [] : text.split(',').map((part) => valueOf(items, part))
    default:
      return text
  }
}
