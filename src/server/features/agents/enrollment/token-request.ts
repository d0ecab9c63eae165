import { createPublicKey, verify } from 'node:crypto'
import {
  AGENT_NAME_RULE,
  type EnrollmentProof,
  isAgentName,
  signedText,
} from '../../../../announcement/enrollment.ts'
import { shaped } from '../../../../std/shape.ts'
import { jsonOf } from '../../../records/record.ts'

/** The body of a request for a token. */
export interface TokenRequest extends EnrollmentProof {
  readonly public_key: string
  readonly signature: string
  readonly join_key?: string | undefined
}

const parseShape = shaped({
  name: 'text',
  public_key: 'text',
  challenge: 'text',
  signature: 'text',
  join_key: 'text?',
  machine: 'text?',
})

/** 32 bytes. The spare bits are 0, so that a removed key has no second spelling (RFC 4648 §3.5). */
const PUBLIC_KEY = /^[\w-]{42}[AEIMQUYcgkosw048]$/
const MACHINE = /^[\w-]{0,64}$/

/** The request, or what is wrong with it. */
export function parseTokenRequest(body: string): TokenRequest | string {
  const request = parseShape(jsonOf(body))
  if (request === undefined) {
    return 'the body must be JSON with the texts name, public_key, challenge and signature'
  }
  const { name, public_key: publicKey, machine = '' } = request
  if (!isAgentName(name)) return `name must have ${AGENT_NAME_RULE}`
  if (!PUBLIC_KEY.test(publicKey)) return 'public_key must be 32 bytes in base64url, without ='
  return MACHINE.test(machine) ? request : 'machine must have up to 64 letters, digits, - and _'
}

export function isSigned(request: TokenRequest): boolean {
  const jwk = { kty: 'OKP', crv: 'Ed25519', x: request.public_key }
  const key = createPublicKey({ key: jwk, format: 'jwk' })
  const signature = Buffer.from(request.signature, 'base64url')
  return verify(null, Buffer.from(signedText(request)), key, signature)
}
