import type { Wire } from '../wire.ts'
import type { ClientExchange, SentHead } from './exchange-client.ts'

interface Opened {
  readonly client: ClientExchange
  readonly peer: Wire
  /** The request line and the field lines that the service received. */
  readonly start: string
  readonly lines: readonly string[]
}

/** Sends the head of a request, and waits until the service has it. */
export type Open = (method: string, headers?: SentHead['headers'], path?: string) => Promise<Opened>

/** Exchanges between a client and a service whose side is written by hand, by their names. */
export type ExchangeCases = Readonly<Record<string, (open: Open) => Promise<void>>>

export const OK = 'HTTP/1.1 200 OK\r\nConnection: close\r\n'
export const EMPTY = `${OK}Content-Length: 0\r\n\r\n`

/** The service sends a response and closes. Returns what the client received. */
export async function responds({ client, peer }: Opened, response: string) {
  peer.send(response)
  peer.finish()
  const { status, headers } = await client.head()
  return { status, headers, ...(await client.rest()) }
}
