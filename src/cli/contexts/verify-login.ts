import type { IncomingMessage } from 'node:http'
import { describePort, inferPortFromError } from '#io/net/http/port-routes.ts'
import { type DialError, readDialError } from '#io/net/outbound/dial-error.ts'
import { readText, sendRequest } from '#io/net/outbound/http-request.ts'
import { loadClientTls } from '#io/net/tls/client-tls-files.ts'
import { explainTlsFailure, isUnknownCa } from '#io/net/tls/explain-failure.ts'
import { withSectionPrefix } from '#io/net/tls/tls-error.ts'
import { ACCOUNT_PATH, LOGIN_PATH } from '#core/protocol/node-queries.ts'
import { TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import { formatDuration } from '#std/duration.ts'
import { describeError, toError } from '#std/errors.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { getFailureCode } from '../api/admin-client.ts'
import type { Login, LoginKind } from './context-file.ts'

const TIMEOUT_MS = 15_000
const SUMMARY_BYTES_MAX = 64 * 1024

/**
 * The routes that verify a token. Without a WebSocket upgrade, the listener route registers
 * nothing. The other ports answer that route with their own name.
 */
const ROUTES = { admin: '/status/cluster/nodes', endpoint: '/piko/v1/upstream/piko-login' }

/** Whether the URL leads to an upstream port that serves the routes of node-queries.ts. */
export async function servesQueries(anonymous: Login): Promise<boolean> {
  const { status, isFromNode } = await probe(anonymous, 'endpoint', LOGIN_PATH)
  return status === 200 && isFromNode
}

/** Detects which port the URL leads to, and whether it works without a token. */
export async function detectPort(anonymous: Login): Promise<{ kind: LoginKind; isOpen: boolean }> {
  const listenerResponse = await probe(anonymous, 'endpoint')
  const kind = detectKind(listenerResponse, anonymous.url)
  const response = kind === 'admin' ? await probe(anonymous, kind) : listenerResponse
  return { kind, isOpen: isAccepted(response) }
}

/** Rejects unless the port accepts the token. */
export async function verifyLogin(
  login: Login,
  { kind, hasQueries }: { readonly kind: LoginKind; readonly hasQueries: boolean },
): Promise<{ isReadOnly: boolean }> {
  const response = await probe(login, kind, hasQueries ? ACCOUNT_PATH : ROUTES[kind])
  if (!isAccepted(response)) {
    throw new Error(
      `failed to log in to ${login.url}: ${response.message}${getHint(response, login, kind)}`,
    )
  }
  // A scoped token may not read the status route, and `may_write` does not describe it.
  return { isReadOnly: kind === 'admin' && response.status === 200 && (await deniesWrites(login)) }
}

const asSummary = shapeValidator({ may_write: 'boolean' })

/** Returns false if the node does not say, as the Go Piko does not. */
async function deniesWrites(login: Login): Promise<boolean> {
  const body = await get(login, 'admin', '/api/v1/cluster')
    .then(async (response) => readText(response, SUMMARY_BYTES_MAX))
    .catch(() => '')
  return asSummary(tryParseJson(body))?.may_write === false
}

function detectKind(response: DialError, url: string): LoginKind {
  const port = inferPortFromError(response)
  if (port === 'admin') return 'admin'
  if (port === undefined && response.isFromNode) return 'endpoint'
  const found =
    port === undefined
      ? `does not respond like a Piko node (${response.message})`
      : `is the ${port} port of a Piko node`
  throw new Error(
    `${url} ${found}; log in to the ${describePort('admin')}, or to the URL that agents connect to`,
  )
}

/** A node checks the endpoint or the admin scopes only after it has verified the token. */
function isAccepted({ status, error }: DialError): boolean {
  const isVerified =
    error?.code === 'endpoint-not-permitted' || error?.code === 'insufficient-scope'
  return status === 200 || status === 426 || isVerified
}

function getHint({ status }: DialError, { token, oidc }: Login, kind: LoginKind): string {
  if (status !== 401) return ''
  if (oidc) return "; ask the operator to check auth.issuers and the node's log"
  if (token === '') return `; pass an ${kind} token with --token-file`
  const tenantHint = kind === 'endpoint' ? ", and --tenant-id for a tenant's token" : ''
  return `; this URL needs a valid ${kind} token${tenantHint}`
}

async function probe(login: Login, kind: LoginKind, route = ROUTES[kind]): Promise<DialError> {
  return readDialError(await get(login, kind, route))
}

async function get(login: Login, kind: LoginKind, route: string): Promise<IncomingMessage> {
  const url = new URL(`${login.url}${route}`)
  const tls = withSectionPrefix('tls', () => loadClientTls(login.tls))
  const headers = {
    ...(login.token !== '' && { authorization: `Bearer ${login.token}` }),
    ...(login.tenantId !== '' && kind === 'endpoint' && { [TENANT_HEADER]: login.tenantId }),
  }
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  return sendRequest({ url, tls, headers, signal }).catch((error: unknown) => {
    let reason = explainTlsFailure(toError(error), tls.hasCertificate) ?? describeError(error)
    if (isUnknownCa(error)) reason += ' with --tls.root-cas FILE'
    if (signal.aborted) reason = `no response within ${formatDuration(TIMEOUT_MS)}`
    if (getFailureCode(error) === 'ECONNREFUSED')
      reason = 'connection refused; check the port, and that the node is running'
    throw new Error(`failed to log in to ${login.url}: ${reason}`)
  })
}
