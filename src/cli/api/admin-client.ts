import { AdminClient, type AdminRequest, type AdminResponse } from '#sdk/admin/admin-port.ts'
import { CodedError, describeError, errorCode, toError } from '#std/errors.ts'
import { inferPortFromError, describePort } from '#io/net/http/port-routes.ts'
import {
  readServerError,
  type ServerError,
  type ServerErrorCode,
} from '#core/protocol/error-strings.ts'
import { formatDuration } from '#std/duration.ts'
import { tryParseJson } from '#std/shape.ts'
import { loadClientTls } from '#io/net/tls/client-tls-files.ts'
import { withSectionPrefix } from '#io/net/tls/tls-error.ts'
import { explainTlsFailure } from '#io/net/tls/explain-failure.ts'
import type { AdminConfig, StatusTarget } from './settings.ts'

const TIMEOUT_MS = 15_000

/**
 * Thrown when an admin request is rejected or gets no response. The message names the setting to
 * check.
 */
export class AdminError extends CodedError<'request'> {
  override readonly name = 'AdminError'
  /** The status of the response, if there was one. */
  readonly status: number | undefined
  /** The code of the node's error, if it is known. */
  readonly serverCode: ServerErrorCode | undefined

  constructor(
    message: string,
    options?: ErrorOptions & Partial<Pick<AdminError, 'status' | 'serverCode'>>,
  ) {
    super('request', message, options)
    this.status = options?.status
    this.serverCode = options?.serverCode
  }
}

/** Thrown when a `/status/` resource cannot be fetched. */
export class StatusError extends AdminError {
  constructor(operation: string, reason: string, options?: ErrorOptions) {
    super(`failed to get ${operation}: request: ${reason}`, options)
  }
}

/** A request for one `/status/` resource on the admin port. */
export interface StatusRequest {
  /** The resource's name in error messages, e.g. `cluster nodes`. */
  readonly operation: string
  /** The path relative to `/status/`, already percent-encoded. */
  readonly path: string
  /** The message to show for a 404. */
  readonly notFound?: string
  /** If true, a 404 yields undefined instead of an error. For pages that the Go Piko lacks. */
  readonly isOptional?: boolean
}

/** Requests a status page from a node's admin port. Rejects with a StatusError. */
export async function fetchStatus(
  config: StatusTarget,
  statusRequest: StatusRequest,
): Promise<unknown> {
  const { operation, path } = statusRequest
  const request = { path: `status/${path}`, query: { forward: config.forward || undefined } }
  const response = await sendAdminRequest(
    config,
    request,
    (reason) => new StatusError(operation, reason),
  )
  if (response.status !== 200) {
    if (response.status === 404 && statusRequest.isOptional === true) return undefined
    const hint = explainStatus(response, config, statusRequest)
    throw new StatusError(operation, `bad status: ${response.status}${hint}`)
  }
  try {
    return JSON.parse(response.text) as unknown
  } catch (cause) {
    const url = config.server.url
    throw new StatusError(operation, `${url} is not an admin port: the response is not JSON`, {
      cause,
    })
  }
}

/** A call to the admin API (docs/reference/api.md). */
export interface ApiCall {
  /** Describes the call in error messages, e.g. `drain node "n2"`. */
  readonly operation: string
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** The path relative to `/api/v1/`, already percent-encoded. */
  readonly path: string
  /** Query parameters. Those with empty values are omitted. */
  readonly query?: Readonly<Record<string, string | undefined>> | undefined
  readonly body?: Readonly<Record<string, unknown>> | undefined
  readonly headers?: Readonly<Record<string, string>>
}

/** Calls the admin API and resolves with the parsed JSON response. Rejects with an AdminError. */
export async function callApi(config: AdminConfig, call: ApiCall): Promise<unknown> {
  const { operation, method, body = {}, headers = {} } = call
  const query = Object.fromEntries(Object.entries(call.query ?? {}).filter(([, v]) => v !== ''))
  const request = {
    method,
    path: `api/v1/${call.path}`,
    query,
    headers,
    ...(method !== 'GET' && { body }),
  }
  const createError = (reason: string, status?: number, serverCode?: ServerErrorCode) =>
    new AdminError(`failed to ${operation}: ${reason}`, { status, serverCode })
  const response = await sendAdminRequest(config, request, createError)
  const parsedBody = tryParseJson(response.text)
  if (response.status === 200 && parsedBody !== undefined) return parsedBody
  const reason = explainRefusal(response, config)
  if (reason !== '') throw createError(reason, response.status, parseError(response.text)?.code)
  const hint = 'either the node is a Go Piko server, or this is not an admin port'
  throw createError(`${config.server.url} has no admin API (status ${response.status}): ${hint}`)
}

/**
 * Builds the connection target from a command's settings. Throws a TlsError if the TLS files are
 * unusable.
 */
export function toAdminTarget({ server, token, tls }: AdminConfig) {
  return {
    url: new URL(server.url),
    token: token.reveal(),
    tls: withSectionPrefix('tls', () => loadClientTls(tls)),
    timeoutMs: TIMEOUT_MS,
  }
}

/**
 * Sends the request. Rejects with an error from `createError` if there is no response, or if the
 * response comes from a port other than the admin port.
 */
async function sendAdminRequest(
  config: AdminConfig,
  request: AdminRequest,
  createError: (reason: string) => Error,
): Promise<AdminResponse> {
  const { url } = config.server
  const target = toAdminTarget(config)
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const response = await new AdminClient(target)
    .exchange(request, signal)
    .catch((error: unknown) => {
      // Do not set `cause`, because the new message already includes the original error's message.
      throw createError(
        signal.aborted
          ? `${url} did not respond within ${formatDuration(TIMEOUT_MS)}`
          : explainFailure(url, toError(error), target.tls.hasCertificate),
      )
    })
  const wrongPortHint = response.status === 200 ? undefined : explainWrongPort(response, url)
  if (wrongPortHint !== undefined) throw createError(wrongPortHint)
  return response
}

const LOCAL_NODE_URL = 'http://localhost:8002'
const LOCAL_NODE_HINT = '; to start a node for local use, run piko server --dev'

/** Explains why a request to an admin port failed. */
export function explainFailure(url: string, error: Error, hasCertificate: boolean): string {
  const tlsFailure = explainTlsFailure(error, hasCertificate)
  if (tlsFailure !== undefined) return `${url}: ${tlsFailure}`
  switch (getFailureCode(error)) {
    case 'ECONNREFUSED':
      return (
        `connection refused at ${url}; check that the node is running and that --server.url ` +
        `points to its admin port${url.startsWith(LOCAL_NODE_URL) ? LOCAL_NODE_HINT : ''}`
      )
    case 'ENOTFOUND':
      return `cannot resolve the host in ${url}; check --server.url`
    default:
      return `${url}: ${describeError(error)}`
  }
}

/**
 * Returns the error code. For an AggregateError (one error per address of a host name), uses the
 * first error.
 */
export function getFailureCode(cause: unknown): string | undefined {
  const [first] = cause instanceof AggregateError ? cause.errors : [cause]
  return errorCode(first)
}

/**
 * Returns an explanation if the response came from a node's non-admin port, otherwise undefined.
 */
export function explainWrongPort(response: AdminResponse, url: string): string | undefined {
  const port = inferPortFromError({ ...response, error: parseError(response.text) })
  if (port === undefined) return undefined
  const hint = `set --server.url to its ${describePort('admin')}`
  return `${url} is the ${port} port of a Piko node; ${hint}`
}

function explainStatus(
  response: AdminResponse,
  config: StatusTarget,
  statusRequest: StatusRequest,
): string {
  if (response.status === 404) return explain404(config, statusRequest)
  const reason = explainRefusal(response, config)
  return reason === '' ? '' : ` (${reason})`
}

/**
 * Returns the server's error message, plus a hint if the token is missing. Empty if there is
 * neither.
 */
function explainRefusal({ status, text }: AdminResponse, { token }: AdminConfig): string {
  const needsToken = status === 401 && !token.isSet
  const hint = needsToken ? 'set PIKO_ADMIN_TOKEN, or pass a token with --token-file' : ''
  return [parseError(text)?.message, hint].filter(Boolean).join('; ')
}

/** Maximum length of a server error message to show. A longer one cannot have come from Piko. */
const ERROR_CHARACTERS_MAX = 1_000

/** Parses the body of an error response, and makes its message safe to print. */
function parseError(text: string): ServerError | undefined {
  const error = readServerError(tryParseJson(text))
  if (error === undefined || error.message.length > ERROR_CHARACTERS_MAX) return undefined
  return { ...error, message: error.message.replaceAll(/\p{Cc}/gu, '') }
}

function explain404({ forward }: StatusTarget, { notFound: notFoundHint }: StatusRequest): string {
  const reasons = [
    ...(forward === '' ? [] : [`cannot forward to unknown node ${JSON.stringify(forward)}`]),
    ...(notFoundHint === undefined ? [] : [notFoundHint]),
  ]
  return reasons.length === 0 ? '' : ` (${reasons.join(', or ')})`
}
