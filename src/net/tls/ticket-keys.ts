import { createHash, hkdfSync } from 'node:crypto'

/** How long the keys of tickets last. A TLS server of Node knows one at a time. */
export const TICKET_PERIOD_MS = 3_600_000

/** The name of the key, and the keys for HMAC and AES, as `setTicketKeys` takes them. */
const KEYS_BYTES = 48

/** The values that servers share in order to resume each other's sessions. */
export interface TicketScope {
  readonly secret: string
  /** The name of the port: `proxy`. */
  readonly port: string
}

/** The contents of the files of a port. */
interface PortFiles {
  /** '' for a port without a certificate file. */
  readonly key: string | Buffer
  /** The authorities of client certificates. */
  readonly ca: Buffer | undefined
}

/**
 * The keys of session tickets (RFC 8446 §4.6.1, RFC 5077) in one period, by HKDF (RFC 5869).
 *
 * A resumed session shows no certificates (RFC 8446 §2.2), so a ticket must open only where the
 * same clients are accepted: the keys depend on the port and its authorities. They also depend on
 * the private key: the secret alone then neither forges a ticket nor opens a recorded one.
 */
export function ticketKeys(
  { secret, port }: TicketScope,
  { key, ca }: PortFiles,
  period: number,
): Buffer {
  const material = digestOf(secret) + digestOf(key)
  const use = `tls tickets ${port} ${period} ${ca === undefined ? 'anyone' : digestOf(ca)}`
  return Buffer.from(hkdfSync('sha256', material, 'piko cluster secret', use, KEYS_BYTES))
}

function digestOf(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('hex')
}
