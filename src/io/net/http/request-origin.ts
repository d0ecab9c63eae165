import type { IncomingMessage } from 'node:http'
import { isLoopback } from '#std/host-port.ts'
import { isForwarded } from './origin-check.ts'

/** The parts of a request that indicate where it came from. */
export type OriginRequest = Pick<IncomingMessage, 'headers' | 'rawHeaders'>

/**
 * For a port bound to loopback: whether the request came from a local client. The peer address
 * alone is not enough, because requests through a local reverse proxy also come from loopback.
 */
export function isLocalRequest({ headers, rawHeaders }: OriginRequest): boolean {
  const name = (headers.host ?? '').replace(/:\d*$/, '').replace(/^\[(.*)\]$/, '$1')
  return isLoopback(name) && !isForwarded(rawHeaders)
}

/**
 * Whether a browser sent the request from another origin. Browsers indicate this with
 * `Sec-Fetch-Site` on TLS or local ports, and otherwise with `Origin`. Other clients send neither.
 */
export function isCrossOriginRequest({ headers }: OriginRequest): boolean {
  const { origin, host = '', 'sec-fetch-site': site } = headers
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  return origin !== undefined && parseOriginHost(origin) !== host.toLowerCase()
}

function parseOriginHost(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined
}
