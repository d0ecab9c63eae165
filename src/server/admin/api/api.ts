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

/** A shared record of 64 KiB fits, with every character escaped. */
const BODY_BYTES_MAX = 512 * 1024
/** `JSON.parse` reads any depth, but `JSON.stringify` throws when the call stack is full. */
const BODY_DEPTH_MAX = 100

type AuditFields = Readonly<Record<string, string>>

/** A request to the API whose token was accepted. */
export interface AdmittedRequest {
  readonly request: LocalRequest
  readonly url: URL
  readonly identity: Identity
}

/**
 * The HTTP side of the API: finds the operation, checks the caller and the values, and writes the
 * result as JSON or as events.
 *
 *     request ─▶ operation? ─▶ caller? ─▶ values? ─▶ respond ─▶ JSON
 *                   404, 405     403         400, 415            and an audit line for each write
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

  /** Who did what, from where, and with which outcome. */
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

/** The parameters of an action, as the audit log names them. */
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

/** Writes have a JSON body, if only `{}`; reads have none. */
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

/** Reads the JSON of a request. The type is required: other sites' forms cannot send it. */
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
  /** Whether the port asks for no token. */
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
 * Why the caller may not use an operation of this scope; undefined when it may. Tokens were checked
 * before. Without keys every host that reaches the port is a caller, so that operations that show
 * requests or change something are for this machine only.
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

/** The caller as the audit log names it. */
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
 * Parameters of a path or a query as values of their schemas, with defaults. Lists are separated by
 * commas.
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
    // A name that is unknown stays text, and is refused below.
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
      // `?flag` alone means true.
      return text === '' || text === 'true' ? true : text === 'false' ? false : text
    case 'array':
      return text === '' ? [] : text.split(',').map((part) => valueOf(items, part))
    default:
      return text
  }
}
