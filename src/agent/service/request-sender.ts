import { isHeader } from '#core/http/headers.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'
import { clientNetwork } from '#std/client-network.ts'
import type { Sender } from './dedicated-connection-quota.ts'

/**
 * Identifies the request's sender. The node sends one X-Forwarded-For header and appends the last
 * address itself.
 */
export function getSender({ head: { headers } }: { readonly head: RequestHead }): Sender {
  let forwardedFor = ''
  for (let i = 0; i < headers.length; i += 2) {
    if (isHeader(headers[i] as string, 'x-forwarded-for')) forwardedFor = headers[i + 1] as string
  }
  const commaIndex = forwardedFor.lastIndexOf(',')
  const earlierHops = forwardedFor.slice(0, Math.max(0, commaIndex))
  return {
    address: clientNetwork(forwardedFor.slice(commaIndex + 1).trim()),
    forwardedFor: clientNetwork(earlierHops.slice(earlierHops.lastIndexOf(',') + 1).trim()),
  }
}
