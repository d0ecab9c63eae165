import { connect, createSecureContext } from 'node:tls'
import type { RequestCell } from './cells.ts'
import type { Contender } from './contender.ts'
import type { LoadResult } from './wrk-load.ts'

/**
 * Use the same key exchange group for every setup, because some groups cost several times as much
 * as others.
 */
const secureContext = createSecureContext({ ecdhCurve: 'X25519' })

/**
 * Socket idle timeout. A connection that times out without a response counts as a failed request.
 */
const TIMEOUT_MS = 10_000

/**
 * Sends each request on a new TLS connection. This replaces wrk, which has no option to control
 * session resumption. If the server ignores the offered session ticket, the request counts as
 * failed.
 */
export async function handshakeLoad(
  { port, header }: Contender,
  { sizeBytes, connections, tls }: RequestCell,
  seconds: number,
): Promise<LoadResult> {
  const headerLines = [
    'Host: 127.0.0.1',
    'Connection: close',
    ...(header === undefined ? [] : [header]),
  ]
  const head = [`GET /${sizeBytes} HTTP/1.1`, ...headerLines, '', ''].join('\r\n')
  const startMs = performance.now()
  const counts = { requests: 0, failed: 0 }
  const client = async (): Promise<void> => {
    let session: Buffer | undefined
    while (performance.now() < startMs + seconds * 1_000) {
      const { isGood, ticket } = await requestOnNewConnection(port, head, session)
      if (tls === 'resumed') session = ticket ?? session
      counts.requests += 1
      if (!isGood) counts.failed += 1
    }
  }
  await Promise.all(Array.from({ length: connections }, client))
  return { ...counts, durationUs: (performance.now() - startMs) * 1_000 }
}

async function requestOnNewConnection(port: number, head: string, session: Buffer | undefined) {
  const options = { host: '127.0.0.1', port, secureContext, rejectUnauthorized: false }
  const socket = connect({ ...options, ...(session && { session }) }).setNoDelay()
  const outcome: { isGood: boolean; ticket?: Buffer } = { isGood: false }
  socket.on('session', (ticket: Buffer) => (outcome.ticket = ticket))
  socket.once('data', (first: Buffer) => {
    const isHandshakeAsExpected = session === undefined || socket.isSessionReused()
    outcome.isGood = isHandshakeAsExpected && first.toString('latin1', 9, 12) === '200'
  })
  socket.on('error', () => (outcome.isGood = false))
  socket.setTimeout(TIMEOUT_MS, () => socket.destroy()).write(head)
  await new Promise((resolve) => socket.once('close', resolve))
  return outcome
}
