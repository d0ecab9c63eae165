import { isLoopback } from '#std/host-port.ts'

/** Whether browsers treat the origin as trustworthy (W3C Secure Contexts §3.1). */
export function isSecureUrl({ protocol, hostname }: URL): boolean {
  if (protocol === 'https:' || hostname.endsWith('.localhost')) return true
  return isLoopback(hostname.replace(/^\[|\]$/g, ''))
}
