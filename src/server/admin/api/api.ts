import { PassThrough } from 'node:stream'
import type { Identity } from '#io/auth/gates/port-gate.ts'
import type { Logger } from '#io/log/logger.ts'
import type { LocalRequest, Reply } from '#io/net/edge/local-request.ts'
import { ERROR_REPLIES, jsonReply } from '#io/net/http/local-reply.ts'
import {
  isLocalRequest,
  isCrossOriginRequest,
  type OriginRequest,
} from '#io/net/http/request-origin.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { describeError } from '#std/errors.ts'
import { tryParseJson } from '#std/shape.ts'
import type { EventBus } from '../../base/events/event-bus.ts'
import type { RecordStore } from '../../state/records/record-store.ts'
import { API_PREFIX, ApiRoutes, type RouteMatch } from './api-routes.ts'
import { toAuditChanges } from './audit-changes.ts'
import { audit } from './audit.ts'
import { EVENT_STREAM_HEADERS, EventStream } from './event-stream.ts'
import { ApiError, toApiError } from './api-error.ts'
import type { ApiRequest, BoundOperation, DescribedOperation, Scope } from './operation.ts'
import { withWarning } from './property-schemas.ts'
import { buildObjectSchema, type JsonSchema, type PropertySchemas } from './schema.ts'
import { TenantTokenLimits } from './tenant-token-limits.ts'
import { validateValue } from './validate-value.ts'
import { checkScopes, getBoundTenantId, resolveTenant, type TenantLookup } from './scoped-access.ts'

export interface ApiOptions {
  readonly operations: readonly BoundOperation[]
  readonly callerRules: CallerRules
  readonly tenants: TenantLookup
  readonly logger: Logger
  readonly events: EventBus
  readonly records: Pick<RecordStore, 'writeTracker' | 'findUnconfirmed'>
  /** Describes the restrictions that follow from others. A write reports those that it adds. */
  readonly listImpliedRestrictions: () => readonly string[]
}

/**
 * Maximum request body size. It fits a 64 KiB shared record even if every character is
 * JSON-escaped.
 */
const BODY_BYTES_MAX = 512 * 1024
/**
 * Maximum nesting depth of a request body. `JSON.parse` accepts any depth, but `JSON.stringify` can
 * overflow the call stack.
 */
const BODY_DEPTH_MAX = 100

/** The maximum number of implied restrictions that one response reports. */
const RESTRICTIONS_MAX = 10

/** An authenticated API request. */
export interface AuthenticatedRequest {
  readonly request: LocalRequest
  readonly url: URL
  readonly identity: Identity
}

/** A JSON document that is not yet serialized, an event stream, or an error. */
type OperationResult = { readonly document: object } | Reply | ApiError

/**
 * The HTTP layer of the admin API. Routes a request to its operation, authorizes the caller,
 * validates the input, and returns the result as JSON or as server-sent events.
 *
 *     request ─▶ route ─▶ authorize ─▶ validate ─▶ respond ─▶ JSON
 *               404, 405     403       400, 415               plus an audit entry for each write
 */
export class Api {
  private readonly options: ApiOptions
  private readonly routes: ApiRoutes
  private readonly tenantLimits = new TenantTokenLimits()

  constructor(options: ApiOptions) {
    this.options = options
    this.routes = new ApiRoutes(options.operations)
  }

  /** Whether the path belongs to the API. */
  static isApiPath(pathname: string): boolean {
    return pathname === API_PREFIX || pathname.startsWith(`${API_PREFIX}/`)
  }

  async handle(authenticatedRequest: AuthenticatedRequest): Promise<Reply> {
    const { request, url } = authenticatedRequest
    const method = request.method === 'HEAD' ? 'GET' : request.method
    const match = this.routes.find(method, url.pathname)
    if ('methods' in match) return routeErrorReply(`${method} ${url.pathname}`, match.methods)
    const result = await (match.operation.scope === 'write'
      ? this.executeAudited(match, authenticatedRequest)
      : this.execute(match, authenticatedRequest))
    if (result instanceof ApiError) return result.toReply()
    return 'document' in result ? jsonReply(result.document) : result
  }

  private async executeAudited(
    match: RouteMatch,
    authenticatedRequest: AuthenticatedRequest,
  ): Promise<OperationResult> {
    const { request, identity } = authenticatedRequest
    // Read the address first, because the client may disconnect during the write.
    const clientIp = peerAddress(request.socket)
    let input: ApiRequest | undefined
    const { records, listImpliedRestrictions } = this.options
    const knownRestrictions = new Set(listImpliedRestrictions())
    const { result: outcome, writes } = await records.writeTracker.collect(async () =>
      this.execute(match, authenticatedRequest, (apiRequest) => (input = apiRequest)),
    )
    // Checked afterwards, so that an operation with several writes applies all of them.
    const unconfirmed = outcome instanceof ApiError ? undefined : records.findUnconfirmed(writes)
    const result = unconfirmed === undefined ? outcome : toApiError(unconfirmed)
    const error = result instanceof ApiError ? result : undefined
    audit(this.options, { ...match, identity, clientIp, input, error, writes })
    if (!('document' in result) || writes.length === 0) return result
    // The restrictions can name other tenants' endpoints.
    const restrictions = input?.boundTenantId === undefined ? listImpliedRestrictions() : []
    const document = restrictions
      .filter((text) => !knownRestrictions.has(text))
      .slice(0, RESTRICTIONS_MAX)
      .reduceRight(withWarning, result.document)
    const diff = toAuditChanges(writes)
    const hasChanges = diff.changes.length > 0 || diff.changes_omitted !== undefined
    return { document: hasChanges && prefersChanges(request) ? { ...document, ...diff } : document }
  }

  private async execute(
    { operation, pathParams }: RouteMatch,
    { request, url, identity: { grant } }: AuthenticatedRequest,
    onValidated?: (apiRequest: ApiRequest) => void,
  ): Promise<OperationResult> {
    const { callerRules, tenants } = this.options
    const { resource, confinedBy, scope } = operation
    const denial =
      authorizeCaller(request, scope, callerRules) ??
      checkScopes(
        grant,
        { resource, confinedBy, access: scope === 'write' ? 'write' : 'read' },
        tenants,
      )
    if (denial !== undefined) return denial
    const params = readParameters(operation.params ?? {}, pathParams, 'the path')
    if (params instanceof ApiError) return params
    const boundTenantId = getBoundTenantId(grant)
    const query = readQuery(operation, url, boundTenantId)
    if (query instanceof ApiError) return query
    const body = await readValidatedBody(operation, request)
    if (body instanceof ApiError) return body
    const canWrite =
      (grant === undefined || grant.admin === 'write') &&
      authorizeCaller(request, 'write', callerRules) === undefined
    const canReadPrivate = authorizeCaller(request, 'local', callerRules) === undefined
    const caller = {
      canWrite,
      canReadPrivate,
      isScoped: grant?.adminScopes !== undefined,
      keyFingerprint: grant?.keyFingerprint,
      boundTenantId,
    }
    const apiRequest: ApiRequest = { params, query, body, ...caller, signal: request.signal }
    onValidated?.(apiRequest)
    const limitError = this.checkTenantLimits(operation, apiRequest)
    if (limitError !== undefined) return limitError
    try {
      if (operation.isStream) return openEventStream(operation, apiRequest, request)
      const result = await operation.respond(apiRequest)
      if (result instanceof ApiError) return result
      if (boundTenantId !== undefined && operation.method === 'DELETE' && query['dry_run'] !== true)
        this.tenantLimits.countDeletion(boundTenantId, resource, performance.now())
      return { document: result as object }
    } catch (error) {
      this.options.logger.error('api request failed', {
        operation: operation.id,
        reason: describeError(error),
      })
      return new ApiError(
        'internal-error',
        `internal error; this is a bug, and the node's log has the details`,
      )
    }
  }

  private checkTenantLimits(
    { isStream, method, resource }: DescribedOperation,
    { boundTenantId, signal }: ApiRequest,
  ): ApiError | undefined {
    if (boundTenantId === undefined) return undefined
    if (isStream) return this.tenantLimits.admitStream(boundTenantId, signal)
    if (method !== 'DELETE') return undefined
    return this.tenantLimits.checkDeletion(boundTenantId, resource, performance.now())
  }
}

/** Reads the query parameters. For a bound token, `tenant` is always that token's tenant. */
function readQuery(
  { query: schemas = {} }: DescribedOperation,
  url: URL,
  boundTenantId: string | undefined,
): ParameterValues | ApiError {
  const query = readParameters(schemas, url.searchParams, 'the query')
  if (query instanceof ApiError || boundTenantId === undefined || !('tenant' in schemas))
    return query
  const tenant = resolveTenant({ boundTenantId }, query['tenant'] as string | undefined)
  return tenant instanceof ApiError ? tenant : { ...query, tenant }
}

/** Whether `changes` is among the comma-separated preferences in `Prefer` (RFC 7240). */
function prefersChanges({ headers }: LocalRequest): boolean {
  const preferences = String(headers['prefer'] ?? '').split(',')
  return preferences.some((preference) => /^\s*changes\s*(?:;|$)/i.test(preference))
}

function openEventStream(
  operation: BoundOperation,
  apiRequest: ApiRequest,
  { headers }: LocalRequest,
): Reply | ApiError {
  const stream = new PassThrough()
  const close = (): void => void stream.destroy()
  if (apiRequest.signal.aborted) close()
  else apiRequest.signal.addEventListener('abort', close)
  const events = new EventStream<unknown>(stream, headers['last-event-id'] as string | undefined)
  return (
    operation.stream(apiRequest, events) ?? { status: 200, headers: EVENT_STREAM_HEADERS, stream }
  )
}

/**
 * Reads and validates the request body. Writes always have a JSON body (at least `{}`), and reads
 * have none.
 */
async function readValidatedBody(
  { scope, body }: DescribedOperation,
  request: LocalRequest,
): Promise<unknown> {
  if (scope !== 'write' && body === undefined) return undefined
  const value = await readJson(request)
  if (value instanceof ApiError || body === undefined) return value
  return validateValue(body.json, value, 'the body') ?? value
}

/**
 * Reads a JSON request body. Requiring the JSON content type prevents CSRF, because cross-site
 * forms cannot send it.
 */
async function readJson(request: LocalRequest): Promise<unknown> {
  if (!/^application\/json\s*(?:;|$)/i.test(request.headers['content-type'] ?? '')) {
    return new ApiError(
      'unsupported-media-type',
      'the request must have the header Content-Type: application/json',
    )
  }
  const body = await request.readBody(BODY_BYTES_MAX)
  if (body === 'cut') return new ApiError('invalid-request', ERROR_REPLIES.cutBody.error)
  if (body === 'too-large') {
    return new ApiError('too-large', `the body is longer than ${BODY_BYTES_MAX} bytes`)
  }
  const text = body.toString()
  const value = text.trim() === '' ? {} : tryParseJson(text)
  if (value === undefined) return new ApiError('invalid-request', 'the body is not valid JSON')
  if (!exceedsDepth(value, BODY_DEPTH_MAX)) return value
  return new ApiError(
    'invalid-request',
    `the body is nested more than ${BODY_DEPTH_MAX} levels deep`,
  )
}

function exceedsDepth(value: unknown, maxDepth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return maxDepth === 0 || Object.values(value).some((child) => exceedsDepth(child, maxDepth - 1))
}

function routeErrorReply(requestLine: string, methods: readonly string[]): Reply {
  const hint = `GET ${API_PREFIX}/openapi.json lists all operations`
  const operation = requestLine.slice(0, 200)
  const message = `this node has no operation ${operation}`
  if (methods.length === 0) {
    return new ApiError(
      'unknown-operation',
      `${message}: the path is wrong, or the node is too old for it; ${hint}`,
    ).toReply()
  }
  const allowHeader = methods.join(', ')
  const error = new ApiError(
    'method-not-allowed',
    `${message}; this path allows only ${allowHeader}`,
  )
  return { ...error.toReply(), headers: { Allow: allowHeader } }
}

interface CallerRules {
  /** Whether authentication is disabled on the admin port. */
  readonly isAuthDisabled: boolean
  /** Whether the port is bound to a loopback address. */
  readonly isLoopbackPort: boolean
}

const CROSS_SITE_MESSAGE =
  'cross-origin requests to the API are not allowed; if a reverse proxy is in front of the admin ' +
  'port, make it preserve the Host header'

const OPEN_PORT_MESSAGE =
  'this operation is disabled, because the admin port has no authentication and is reachable ' +
  'from other machines; set admin.auth, or set admin.bind_addr to a loopback address'
const INDIRECT_REQUEST_MESSAGE =
  'the admin port has no authentication, so this operation needs a direct request to localhost ' +
  'or 127.0.0.1, without a proxy; change the URL, or set admin.auth'

/**
 * Returns an error if the caller may not use operations with this scope, otherwise undefined. The
 * caller's token, if any, has already been verified. If authentication is disabled, anyone who can
 * reach the port can call the API, so operations that expose request data or make changes are
 * restricted to the local machine.
 */
export function authorizeCaller(
  request: OriginRequest,
  scope: Scope,
  { isAuthDisabled, isLoopbackPort }: CallerRules,
): ApiError | undefined {
  if (isCrossOriginRequest(request)) return new ApiError('cross-origin', CROSS_SITE_MESSAGE)
  if (scope === 'read' || !isAuthDisabled || (isLoopbackPort && isLocalRequest(request)))
    return undefined
  return new ApiError('local-only', isLoopbackPort ? INDIRECT_REQUEST_MESSAGE : OPEN_PORT_MESSAGE)
}

type ParameterValues = Readonly<Record<string, unknown>>

/**
 * Parses and validates path or query parameters against their schemas, applying defaults. Lists are
 * comma-separated.
 */
export function readParameters(
  schemas: PropertySchemas,
  rawParams: Iterable<readonly [name: string, text: string]>,
  location: string,
): ParameterValues | ApiError {
  const values: Record<string, unknown> = {}
  for (const [name, { json }] of Object.entries(schemas)) {
    if (json.default !== undefined) values[name] = json.default
  }
  for (const [name, text] of rawParams) {
    const schema = Object.hasOwn(schemas, name) ? schemas[name] : undefined
    // An unknown parameter is kept as a string and rejected by the validation below.
    Object.defineProperty(values, name, {
      value: schema === undefined ? text : parseParameter(schema.json, text),
      enumerable: true,
      configurable: true,
    })
  }
  return validateValue(buildObjectSchema(schemas), values, location) ?? values
}

function parseParameter({ type, items = {} }: JsonSchema, text: string): unknown {
  switch (type) {
    case 'integer':
    case 'number':
      return text.trim() === '' ? Number.NaN : Number(text)
    case 'boolean':
      // A bare `?flag` means true.
      return text === '' || text === 'true' ? true : text === 'false' ? false : text
    case 'array':
      return text === '' ? [] : text.split(',').map((part) => parseParameter(items, part))
    default:
      return text
  }
}
