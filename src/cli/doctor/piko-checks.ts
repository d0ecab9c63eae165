import { lookup } from 'node:dns/promises'
import type { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { expiresSoon } from '#io/auth/tokens/expiring-tokens.ts'
import { readPikoToken } from '#io/jwt/piko-token.ts'
import { NODE_HEADER, TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import { getHint } from '#sdk/connect/connect-advice.ts'
import { toConnectError } from '#sdk/connect/connect-error.ts'
import { buildListenerUrl } from '#sdk/connect/piko-url.ts'
import { explainWrongPort } from '#sdk/connect/wrong-port.ts'
import { explainSystemError } from '#io/net/socket/dial-failure.ts'
import { explainTlsFailure } from '#io/net/tls/explain-failure.ts'
import {
  formatSocketAddress,
  type SocketAddress,
  SocketDialer,
} from '#io/net/socket/socket-dialer.ts'
import { DAY_MS, formatDuration } from '#std/duration.ts'
import { toError } from '#std/errors.ts'
import { readDialError, type DialError } from '#io/net/outbound/dial-error.ts'
import { getHost, getPort } from '#io/net/outbound/http-connection.ts'
import { describeProxy } from '#io/net/outbound/http-proxy.ts'
import { sendRequest } from '#io/net/outbound/http-request.ts'
import { selectProxy } from '#io/net/outbound/route.ts'
import { type Check, CheckError, type CheckList } from './check.ts'
import { checkEnrollment, type EnrollmentTarget } from './enrollment-check.ts'
import { checkTunnel, type PikoTarget } from './tunnel-check.ts'

/**
 * Maximum tolerated clock skew. With more skew, tokens that are new or about to expire may be
 * rejected.
 */
export const SKEW_MAX_MS = 30_000
/** A certificate that expires within this time fails the check, since renewal must have failed. */
export const EXPIRY_WARNING_THRESHOLD_MS = 3 * DAY_MS

interface EnrollmentCheckOptions extends EnrollmentTarget {
  /** The endpoints of all the agent's listeners. */
  readonly endpointIds: readonly string[]
}

/** Checks each step of an agent's connection to the upstream port, in order. */
export async function checkPiko(
  checkList: CheckList,
  target: PikoTarget,
  enrollment?: EnrollmentCheckOptions,
): Promise<void> {
  const url = new URL(target.url)
  const route = { url, tls: target.tls, proxyUrl: target.proxyUrl }
  let firstHop = { host: getHost(url), port: getPort(url) }
  await checkList.run('proxy', () => {
    const proxy = selectProxy(route)
    if (proxy === undefined) return 'none'
    firstHop = { host: getHost(proxy.url), port: getPort(proxy.url) }
    return describeProxy(proxy)
  })
  await checkList.run('dns', async () => resolve(firstHop.host))
  await checkList.run('tcp', async () => checkTcpConnect(firstHop, target.timeoutMs))
  let response: IncomingMessage | undefined
  await checkList.run(url.protocol === 'https:' ? 'tls' : 'http', async () => {
    response = await probeListenerRoute(target)
    return describeConnection(response)
  })
  await checkList.run('clock', () => compareClocks(response as IncomingMessage))
  let rejection: DialError | undefined
  await checkList.run('port', async () => {
    rejection = await readDialError(response as IncomingMessage)
    return checkPort(rejection, target)
  })
  if (enrollment !== undefined) return runEnrolledAgentChecks(checkList, target, enrollment)
  await checkList.run('token', () => checkToken(rejection as DialError, target))
  checkList.checks.push(...checkTokenExpiry(target.token))
  await checkList.run('tunnel', async () => checkTunnel(target))
}

function checkTokenExpiry(token: string): Check[] {
  const lifetime = readPikoToken(token).identity
  if (!expiresSoon(lifetime, Date.now())) return []
  const detail = `the token expires at ${new Date(lifetime.expiresAtMs).toISOString()}`
  const advice = 'replace it with a new token from "piko token create"'
  return [{ check: 'expiry', status: 'warning', detail, advice }]
}

/** Runs the remaining checks for an agent that obtains its token by enrolling. */
async function runEnrolledAgentChecks(
  checkList: CheckList,
  target: PikoTarget,
  enrollment: EnrollmentCheckOptions,
) {
  let enrolledTarget = { ...target, isEnrolled: true }
  await checkList.run('enrollment', async () => {
    const { token, detail } = await checkEnrollment(target, enrollment)
    enrolledTarget = { ...enrolledTarget, token }
    return detail
  })
  await checkList.run('token', async () => {
    for (const endpointId of enrollment.endpointIds) {
      const listener = { ...enrolledTarget, endpointId }
      checkToken(await readDialError(await probeListenerRoute(listener)), listener)
    }
    return "accepted for the agent's endpoints"
  })
  await checkList.run('tunnel', async () => checkTunnel(enrolledTarget))
}

async function resolve(host: string): Promise<string> {
  try {
    const addresses = await lookup(host, { all: true })
    return `${host} resolves to ${addresses.map(({ address }) => address).join(', ')}`
  } catch {
    throw new CheckError(
      `cannot resolve ${host}`,
      "check the host name in connect.url and this machine's DNS settings",
    )
  }
}

/** Checks that a TCP connection can be opened, then closes it. */
export async function checkTcpConnect(target: SocketAddress, timeoutMs: number): Promise<string> {
  const address = formatSocketAddress(target)
  const startedMs = performance.now()
  const ip = await new Promise<string | undefined>((resolveConnected, reject) => {
    const cancel = new SocketDialer().dial(target, {}, (outcome) => {
      clearTimeout(timer)
      if (!(outcome instanceof Socket)) {
        return reject(
          new CheckError(
            `cannot connect to ${address}: ${explainSystemError(outcome)}`,
            'start the program that should be listening there, or correct the address',
          ),
        )
      }
      resolveConnected(outcome.remoteAddress)
      outcome.destroy()
    })
    const timer = setTimeout(() => {
      cancel()
      const advice = 'a firewall may be dropping packets, or the address is wrong'
      reject(new CheckError(`the connection to ${address} timed out`, advice))
    }, timeoutMs)
  })
  const peer = ip === undefined || address.includes(ip) ? address : `${address} (${ip})`
  return `connected to ${peer} in ${formatDuration(Math.round(performance.now() - startedMs))}`
}

/**
 * Requests the listener route without a WebSocket upgrade, so that the node checks authorization
 * but opens no tunnel.
 */
async function probeListenerRoute(target: PikoTarget): Promise<IncomingMessage> {
  const { tls, proxyUrl, timeoutMs, token, tenantId, endpointId } = target
  const { protocol } = new URL(target.url)
  const url = buildListenerUrl(target.url, endpointId)
  url.protocol = protocol
  const signal = AbortSignal.timeout(timeoutMs)
  const headers = {
    ...(token !== '' && { authorization: `Bearer ${token}` }),
    ...(tenantId !== '' && { [TENANT_HEADER]: tenantId }),
  }
  try {
    return await sendRequest({ url, tls, proxyUrl, headers, signal })
  } catch (thrown) {
    const failure = explainTlsFailure(toError(thrown), tls.hasCertificate)
    if (failure !== undefined) {
      throw new CheckError(failure, "correct connect.tls, the URL or the port's certificate")
    }
    if (!signal.aborted) throw thrown
    throw new CheckError(
      `no response within ${formatDuration(timeoutMs)}`,
      'the port accepts connections, but the server is hung or does not speak HTTP',
    )
  }
}

function describeConnection({ socket }: IncomingMessage): string {
  if (!(socket instanceof TLSSocket))
    return 'the port uses plain HTTP; the connection is not encrypted'
  const { valid_from: validFrom, valid_to: validTo } = socket.getPeerCertificate()
  const remainingMs = Date.parse(validTo) - Date.now()
  const text = `${socket.getProtocol()}, certificate valid until ${validTo}`
  // Scale the threshold for short-lived certificates: a six-day certificate is normally renewed
  // only two days before expiry, which must not fail the check.
  const lifetimeMs = Date.parse(validTo) - Date.parse(validFrom)
  if (remainingMs > Math.min(EXPIRY_WARNING_THRESHOLD_MS, lifetimeMs / 6)) return text
  throw new CheckError(`${text}; it expires soon`, "renew the port's certificate")
}

function compareClocks({ headers }: IncomingMessage): string {
  const serverMs = Date.parse(headers.date ?? '')
  if (Number.isNaN(serverMs)) return 'the response has no Date header to compare with'
  const skewMs = Math.abs(Date.now() - serverMs)
  if (skewMs <= SKEW_MAX_MS) return 'in sync with the server'
  const difference = formatDuration(Math.round(skewMs / 1_000) * 1_000)
  throw new CheckError(
    `differs from the server's clock by ${difference}`,
    'synchronize the clocks (NTP): token and certificate validation depends on accurate time',
  )
}

function checkPort(rejection: DialError, target: PikoTarget): string {
  const { status, isFromNode, error, message } = rejection
  const wrongPortHint = explainWrongPort(rejection, buildListenerUrl(target.url, target.endpointId))
  if (wrongPortHint !== undefined) throw new CheckError(wrongPortHint)
  if (error?.code === 'tls-required') throw new CheckError(message, 'change the URL to https://')
  if (isFromNode) return 'the upstream port of a Piko node'
  // The Go implementation of Piko does not send NODE_HEADER, so recognize that server by its error
  // responses.
  if (status === 401 && error !== undefined) return 'the upstream port of a Piko-compatible server'
  if (status === 400 || status === 426) return 'a WebSocket port'
  throw new CheckError(
    `the response does not come from Piko: ${message}`,
    'a proxy or load balancer in front of Piko is responding: check its routes, and that it ' +
      `passes on the ${NODE_HEADER} response header`,
  )
}

function checkToken(rejection: DialError, target: PikoTarget): string {
  const { status, message } = rejection
  if (status === 503) {
    const advice = "try again; if the error persists, see the node's log for the reason"
    throw new CheckError(`the node cannot verify the token right now: ${message}`, advice)
  }
  if (status !== 401 && status !== 403) {
    return target.token === '' ? 'no token is required' : 'accepted for the endpoint'
  }
  throw new CheckError(message, getHint(toConnectError(rejection), target))
}
