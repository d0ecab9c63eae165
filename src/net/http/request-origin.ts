import type { IncomingMessage } from 'node:http'
import { isLoopback } from '../../std/host-port.ts'
import { isForwarded } from './origin-check.ts'

/** The parts of a request that tell where it comes from. */
export type OriginRequest = Pick<IncomingMessage, 'headers' | 'rawHeaders'>

/**
 * Whether a program on this machine sent the request, if the port is bound to a loopback address.
 * The address of the sender alone does not prove that: everything that comes through a proxy on
 * this machine has a loopback address.
 */
export function isLocalRequest({ headers, rawHeaders }: OriginRequest): boolean {
  const name = (headers.host ?? '').replace(/:\d*$/, '').replace(/^\[(.*)\]$/, '$1')
  return isLoopback(name) && !isForwarded(rawHeaders)
}

/**
 * Whether a page of another site sent the request. Browsers tell by `Sec-Fetch-Site`, where the
 * port has TLS or is local, else by `Origin`. Programs send neither.
 */
export function isOfForeignPage({ headers }: OriginRequest): boolean {
  const { origin, host = '', 'sec-fetch-site': site } = headers
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  return origin !== undefined && hostOf(origin) !== host.toLowerCase()
}

function hostOf(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined
}
