import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Identity } from '../../../auth/port-gate.ts'
import type { Logger } from '../../../log/logger.ts'
import { sendErrorResponse } from '../../../net/http/error-response.ts'
import { peerAddress } from '../../../net/socket/peer-address.ts'
import { describeError } from '../../../std/errors.ts'
import { callerFields, callerError, type CallerRules } from './api-caller.ts'
import { API_PREFIX, ApiRoutes, type FoundOperation } from './api-routes.ts'
import { EventStream } from './event-stream.ts'
import {
  ApiError,
  type ApiRequest,
  type BoundOperation,
  type DescribedOperation,
} from './operation.ts'
import { readParameters } from './parameters.ts'
import { readJsonBody } from './request-body.ts'
import { valueError } from './value-error.ts'

export interface ApiOptions {
  readonly operations: readonly BoundOperation[]
  readonly rules: CallerRules
  readonly logger: Logger
}

type AuditFields = Readonly<Record<string, string>>

/** A request to the API whose token was accepted. */
export interface AdmittedRequest {
  readonly request: IncomingMessage
  readonly response: ServerResponse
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

  async handle(admitted: AdmittedRequest): Promise<void> {
    const { request, response, url } = admitted
    const method = request.method === 'HEAD' ? 'GET' : (request.method ?? '')
    const found = this.routes.find(method, url.pathname)
    if ('methods' in found) return refuseRoute(response, `${method} ${url.pathname}`, found.methods)
    let about: AuditFields = {}
    const result = await this.perform(found, admitted, (fields) => (about = fields))
    if (found.operation.scope === 'write') this.audit(found, admitted, { result, about })
    if (result instanceof ApiError) {
      const { status, error } = result
      sendErrorResponse(response, { status, error, kind: 'request' })
    } else if (!found.operation.isStream && !response.destroyed) {
      sendJson(response, result)
    }
  }

  private async perform(
    { operation, names }: FoundOperation,
    { request, response, url }: AdmittedRequest,
    tellAudit: (about: AuditFields) => void,
  ): Promise<unknown> {
    const refusal = callerError(request, operation.scope, this.options.rules)
    if (refusal !== undefined) return refusal
    const params = readParameters(operation.params ?? {}, names, 'the path')
    if (params instanceof ApiError) return params
    const query = readParameters(operation.query ?? {}, url.searchParams, 'the query')
    if (query instanceof ApiError) return query
    const body = await bodyOf(operation, request, response)
    if (body instanceof ApiError) return body
    tellAudit({ ...targetFields(query), ...operation.auditFields?.(body) })
    const gone = new AbortController()
    response.once('close', () => gone.abort())
    const asked: ApiRequest = { params, query, body, signal: gone.signal }
    try {
      if (operation.isStream) return this.stream(operation, asked, { request, response })
      return await operation.respond(asked)
    } catch (error) {
      this.options.logger.error('api request failed', {
        operation: operation.id,
        reason: describeError(error),
      })
      return new ApiError(500, 'internal error; the log of the node has the reason')
    }
  }

  private stream(
    { stream }: BoundOperation,
    asked: ApiRequest,
    { request, response }: Pick<AdmittedRequest, 'request' | 'response'>,
  ): ApiError | undefined {
    const last = request.headers['last-event-id']
    const events = new EventStream<unknown>(response, typeof last === 'string' ? last : undefined)
    const refusal = stream(asked, events)
    if (refusal === undefined) events.start()
    else events.cancel()
    return refusal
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

/** What an action was about. */
function targetFields(values: Readonly<Record<string, unknown>>): AuditFields {
  const named = Object.entries(values).filter(([, value]) => value !== undefined && value !== '')
  return Object.fromEntries(named.map(([name, value]) => [`target-${name}`, String(value)]))
}

/** Writes have a JSON body, if only `{}`; reads have none. */
async function bodyOf(
  { scope, body }: DescribedOperation,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<unknown> {
  if (scope !== 'write' && body === undefined) return undefined
  const value = await readJsonBody(request, response)
  if (value instanceof ApiError || body === undefined) return value
  const error = valueError(body.json, value, 'the body')
  return error === undefined ? value : new ApiError(400, error)
}

function refuseRoute(response: ServerResponse, asked: string, methods: readonly string[]): void {
  const known = `GET ${API_PREFIX}/openapi.json lists all operations`
  if (methods.length === 0) {
    const error = `no operation ${asked.slice(0, 200)}; ${known}`
    return sendErrorResponse(response, { status: 404, error, kind: 'request' })
  }
  const allow = methods.join(', ')
  sendErrorResponse(response, {
    status: 405,
    error: `this path has ${allow} only; ${known}`,
    kind: 'request',
    fields: { Allow: allow },
  })
}

function sendJson(response: ServerResponse, value: unknown): void {
  const body = JSON.stringify(value)
  response.writeHead(200, {
    'content-type': 'application/json; charset=utf-8',
    'cache-control': 'no-store',
    'content-length': Buffer.byteLength(body),
  })
  // node:http drops the body in a response to HEAD.
  response.end(body)
}
