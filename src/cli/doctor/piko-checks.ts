import { lookup } from 'node:dns/promises'
import type { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { NODE_FIELD, TENANT_FIELD } from '../../protocol/header-fields.ts'
import { adviceOn } from '../../sdk/connect/connect-advice.ts'
import { PikoError } from '../../sdk/connect/piko-error.ts'
import { listenerUrl } from '../../sdk/connect/piko-url.ts'
import { explainWrongPort } from '../../sdk/connect/wrong-port.ts'
import { explainTlsFailure } from '../../net/tls/explain-failure.ts'
import {
  formatSocketAddress,
  type SocketAddress,
  SocketDialer,
} from '../../net/socket/socket-dialer.ts'
import { DAY_MS, formatDuration } from '../../std/duration.ts'
import { toError } from '../../std/errors.ts'
import { refusal, type DialError } from '../../net/outbound/dial-error.ts'
import { portOf } from '../../net/outbound/http-connection.ts'
import { proxyName } from '../../net/outbound/http-proxy.ts'
import { sendRequest } from '../../net/outbound/http-request.ts'
import { proxyFor } from '../../net/outbound/route.ts'
import { CheckError, type CheckList } from './check.ts'
import { checkEnrollment, type EnrollmentTarget } from './enrollment-check.ts'
import { checkTunnel, type PikoTarget } from './tunnel-check.ts'

/** A larger difference makes tokens invalid that are new or expire soon. */
export const SKEW_MAX_MS = 30_000
/** A certificate that expires sooner fails the check: its renewal has not worked. */
export const EXPIRES_SOON_MS = 3 * DAY_MS

interface Enrolling extends EnrollmentTarget {
  /** The endpoints of all its listeners. */
  readonly endpointIds: readonly string[]
}

/** Checks each step of an agent's connection to the upstream port, in order. */
export async function checkPiko(
  list: CheckList,
  target: PikoTarget,
  enrolling?: Enrolling,
): Promise<void> {
  const url = new URL(target.url)
  const route = { url, tls: target.tls, proxyUrl: target.proxyUrl }
  let first = { host: url.hostname.replace(/^\[|\]$/g, ''), port: portOf(url) }
  await list.run('proxy', () => {
    const proxy = proxyFor(route)
    if (proxy === undefined) return 'none'
    first = { host: proxy.url.hostname, port: portOf(proxy.url) }
    return proxyName(proxy)
  })
  await list.run('dns', async () => resolve(first.host))
  await list.run('tcp', async () => connectTo(first, target.timeoutMs))
  let response: IncomingMessage | undefined
  await list.run(url.protocol === 'https:' ? 'tls' : 'http', async () => {
    response = await ask(target)
    return describeConnection(response)
  })
  await list.run('clock', () => compareClocks(response as IncomingMessage))
  let answer: DialError | undefined
  await list.run('port', async () => {
    answer = await refusal(response as IncomingMessage)
    return checkPort(answer, target)
  })
  if (enrolling !== undefined) return checkEnrolled(list, target, enrolling)
  await list.run('token', () => checkToken(answer as DialError, target))
  await list.run('tunnel', async () => checkTunnel(target))
}

/** The last steps for an agent that gets its token from the node. */
async function checkEnrolled(list: CheckList, target: PikoTarget, enrolling: Enrolling) {
  let enrolled = { ...target, isEnrolled: true }
  await list.run('enrollment', async () => {
    const { token, detail } = await checkEnrollment(target, enrolling)
    enrolled = { ...enrolled, token }
    return detail
  })
  await list.run('token', async () => {
    for (const endpointId of enrolling.endpointIds) {
      const listener = { ...enrolled, endpointId }
      checkToken(await refusal(await ask(listener)), listener)
    }
    return "accepted for the agent's endpoints"
  })
  await list.run('tunnel', async () => checkTunnel(enrolled))
}

async function resolve(host: string): Promise<string> {
  try {
    const addresses = await lookup(host, { all: true })
    return `${host} is ${addresses.map(({ address }) => address).join(', ')}`
  } catch {
    throw new CheckError(
      `no address is known for ${host}`,
      'check the host name in connect.url, and the DNS server of this machine',
    )
  }
}

/** Opens a TCP connection and closes it. */
export async function connectTo(target: SocketAddress, timeoutMs: number): Promise<string> {
  const address = formatSocketAddress(target)
  const startedMs = performance.now()
  await new Promise<void>((connected, reject) => {
    const cancel = new SocketDialer().dial(target, {}, (outcome) => {
      clearTimeout(timer)
      if (!(outcome instanceof Socket)) {
        return reject(
          new CheckError(
            `${address} refuses the connection: ${outcome.message}`,
            'start the program that should listen there, or correct the address',
          ),
        )
      }
      outcome.destroy()
      connected()
    })
    const timer = setTimeout(() => {
      cancel()
      const advice = 'a firewall may drop the packets, or the address is wrong'
      reject(new CheckError(`${address} does not respond`, advice))
    }, timeoutMs)
  })
  return `connected to ${address} in ${formatDuration(Math.round(performance.now() - startedMs))}`
}

/** Requests the listener's route without an upgrade: the node authorizes it and opens no tunnel. */
async function ask(target: PikoTarget): Promise<IncomingMessage> {
  const { tls, proxyUrl, timeoutMs, token, tenantId, endpointId } = target
  const { protocol } = new URL(target.url)
  const url = listenerUrl(target.url, endpointId)
  url.protocol = protocol
  const signal = AbortSignal.timeout(timeoutMs)
  const headers = {
    ...(token !== '' && { authorization: `Bearer ${token}` }),
    ...(tenantId !== '' && { [TENANT_FIELD]: tenantId }),
  }
  try {
    return await sendRequest({ url, tls, proxyUrl, headers, signal })
  } catch (thrown) {
    const failure = explainTlsFailure(toError(thrown), tls.hasCertificate)
    if (failure !== undefined) {
      throw new CheckError(failure, 'correct connect.tls, the URL or the certificate of the port')
    }
    if (!signal.aborted) throw thrown
    throw new CheckError(
      `no response within ${formatDuration(timeoutMs)}`,
      'the port accepts connections, but is not an HTTP port, or its program hangs',
    )
  }
}

function describeConnection({ socket }: IncomingMessage): string {
  if (!(socket instanceof TLSSocket)) return 'the port speaks HTTP; the connection is not encrypted'
  const { valid_from: validFrom, valid_to: validTo } = socket.getPeerCertificate()
  const leftMs = Date.parse(validTo) - Date.now()
  const text = `${socket.getProtocol()}, certificate valid until ${validTo}`
  // One that lasts six days is renewed with two days left.
  const lifetimeMs = Date.parse(validTo) - Date.parse(validFrom)
  if (leftMs > Math.min(EXPIRES_SOON_MS, lifetimeMs / 6)) return text
  throw new CheckError(`${text}, which is soon`, 'renew the certificate of the port')
}

function compareClocks({ headers }: IncomingMessage): string {
  const serverMs = Date.parse(headers.date ?? '')
  if (Number.isNaN(serverMs)) return 'the response has no time to compare with'
  const skewMs = Math.abs(Date.now() - serverMs)
  if (skewMs <= SKEW_MAX_MS) return 'agrees with that of the server'
  const difference = formatDuration(Math.round(skewMs / 1_000) * 1_000)
  throw new CheckError(
    `differs from that of the server by ${difference}`,
    'synchronise the clocks (NTP): tokens and certificates are valid for a time only',
  )
}

function checkPort(answer: DialError, target: PikoTarget): string {
  const { status, isFromNode, error, message } = answer
  const wrongPort = explainWrongPort(answer, listenerUrl(target.url, target.endpointId))
  if (wrongPort !== undefined) throw new CheckError(wrongPort)
  if (isFromNode) return 'the upstream port of a Piko node'
  // The Go Piko does not name its nodes; its errors are known.
  if (status === 401 && error !== undefined) return 'the upstream port of a server'
  if (status === 400 || status === 426) return 'a port for WebSockets'
  throw new CheckError(
    `the response does not come from Piko: ${message}`,
    `something in front of Piko responds: check its routes, and ${NODE_FIELD} in its responses`,
  )
}

function checkToken(answer: DialError, target: PikoTarget): string {
  const { status, message } = answer
  if (status === 503) {
    const advice = 'try again; if it lasts, the log of the node has the reason'
    throw new CheckError(`the node cannot check it now: ${message}`, advice)
  }
  if (status !== 401 && status !== 403) {
    return target.token === '' ? 'none is required' : 'accepted for the endpoint'
  }
  throw new CheckError(message, adviceOn(new PikoError('unauthorized', message), target))
}
