import { isNotListening } from '#io/net/socket/dial-failure.ts'
import { isLoopback } from '#std/host-port.ts'

/** Whether a URL points to this machine. */
export function isLocalUrl(url: string): boolean {
  return isLoopback(new URL(url).hostname.replaceAll(/[[\]]/g, ''))
}

/** Whether a connection failed because no node is listening at a URL on this machine. */
export function isLocalNodeDown(url: string, error: unknown): boolean {
  if (!(error instanceof Error) || !isLocalUrl(url)) return false
  return isNotListening(error) || isLocalNodeDown(url, error.cause)
}
