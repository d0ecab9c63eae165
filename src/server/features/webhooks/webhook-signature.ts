import { createHmac } from 'node:crypto'

const PREFIX = 'whsec_'

/** The lengths that Standard Webhooks allows. */
const KEY_BYTES = { min: 24, max: 64 }

/** What is wrong with the secrets of a webhook; undefined when nothing is. */
export function secretError(secrets: string): string | undefined {
  const isEach = secrets.split(/\s+/).every((secret) => {
    const match = /^whsec_([A-Za-z0-9+/]+={0,2})$/.exec(secret)
    const { length } = Buffer.from(match?.[1] ?? '', 'base64')
    return length >= KEY_BYTES.min && length <= KEY_BYTES.max
  })
  return isEach ? undefined : `is not whsec_ and 24 to 64 random bytes in base64`
}

/** A message to a receiver. */
export interface SignedMessage {
  readonly id: string
  readonly timestampSeconds: number
  readonly body: string
}

/**
 * The header fields that prove the origin of a message (Standard Webhooks). While a secret is
 * replaced, `secrets` has the new and the old one, separated by white space; each signs.
 */
export function signatureFields(
  { id, timestampSeconds, body }: SignedMessage,
  secrets: string,
): Readonly<Record<string, string>> {
  const content = `${id}.${timestampSeconds}.${body}`
  const signatures = secrets.split(/\s+/).map((secret) => {
    const key = Buffer.from(secret.slice(PREFIX.length), 'base64')
    return `v1,${createHmac('sha256', key).update(content).digest('base64')}`
  })
  return {
    'webhook-id': id,
    'webhook-timestamp': String(timestampSeconds),
    'webhook-signature': signatures.join(' '),
  }
}
