import { readDialError } from '#io/net/outbound/dial-error.ts'
import { readText, sendRequest } from '#io/net/outbound/http-request.ts'
import { networkError } from '#io/net/outbound/route.ts'
import {
  ACCOUNT_PATH,
  type AccountInfo,
  type EndpointStatus,
  LOGIN_PATH,
  type LoginInfo,
  parseAccountInfo,
  parseEndpointStatus,
  parseLoginInfo,
  QUERY_RESPONSE_BYTES_MAX,
} from '#core/protocol/node-queries.ts'
import { TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import { toError } from '#std/errors.ts'
import { tryParseJson } from '#std/shape.ts'
import { buildAuthorizationHeaders } from './authorization-headers.ts'
import { toConnectError } from './connect-error.ts'
import type { ConnectTarget } from './connect.ts'
import { PikoError } from './piko-error.ts'
import { buildHttpUrl } from './piko-url.ts'

/**
 * The node to query. Each query resolves with undefined if the server does not have the route, and
 * rejects with a PikoError on any other failure, such as `401: revoked token`.
 */
export interface QueryTarget extends ConnectTarget {
  /** The URL that listeners connect to. */
  readonly url: string
  readonly signal?: AbortSignal | undefined
}

/** Asks how to log in. Sends no token. */
export async function fetchLoginInfo(target: QueryTarget): Promise<LoginInfo | undefined> {
  return query({ ...target, token: undefined }, LOGIN_PATH, parseLoginInfo)
}

export async function fetchAccountInfo(target: QueryTarget): Promise<AccountInfo | undefined> {
  return query(target, ACCOUNT_PATH, parseAccountInfo)
}

export async function fetchEndpointStatus(
  target: QueryTarget,
  endpointId: string,
  parameters?: Readonly<Record<string, string>>,
): Promise<EndpointStatus | undefined> {
  const path = `/piko/v1/upstream/${encodeURIComponent(endpointId)}/status`
  return query(
    target,
    path,
    parseEndpointStatus,
    parameters && String(new URLSearchParams(parameters)),
  )
}

/** The Go Piko has no queries, and treats one as a request for an endpoint or a tunnel. */
const PROXY_PORT_STATUSES: ReadonlySet<number | undefined> = new Set([400, 401, 502])

async function query<Result>(
  target: QueryTarget,
  path: string,
  parse: (json: unknown) => Result | undefined,
  search?: string,
): Promise<Result | undefined> {
  const { token, tenantId, proxyUrl, connectTimeoutMs: timeoutMs } = target
  const { signal: stopSignal = new AbortController().signal } = target
  const url = buildHttpUrl(target.url, path)
  if (search) url.search += `${url.search && '&'}${search}`
  const route = { url, tls: target.tls?.(), proxyUrl, offersAlpn: true }
  const headers = {
    ...(await buildAuthorizationHeaders(token, { timeoutMs, signal: stopSignal })),
    ...(tenantId !== undefined && { [TENANT_HEADER]: tenantId }),
  }
  const timeoutSignal = AbortSignal.timeout(timeoutMs)
  try {
    const signal = AbortSignal.any([stopSignal, timeoutSignal])
    const response = await sendRequest({ ...route, headers, signal })
    if (response.statusCode !== 200) {
      const refusal = await readDialError(response)
      const { status, error, isFromNode } = refusal
      const wasProxied = !isFromNode && Boolean(error) && PROXY_PORT_STATUSES.has(status)
      if (status === 404 || wasProxied) return undefined
      throw toConnectError(refusal, url)
    }
    const result = parse(tryParseJson(await readText(response, QUERY_RESPONSE_BYTES_MAX)))
    if (result === undefined) throw new PikoError('not-piko')
    return result
  } catch (error) {
    if (error instanceof PikoError) throw error
    if (stopSignal.aborted) throw new PikoError('aborted')
    const cause = timeoutSignal.aborted
      ? new Error(`timed out after ${timeoutMs} ms`)
      : toError(error)
    throw toConnectError(networkError(route, cause, url.origin))
  }
}
