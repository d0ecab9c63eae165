import { createPublicKey, type KeyObject } from 'node:crypto'
import { CompactSign, compactVerify, decodeProtectedHeader } from 'jose'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { formatKeyFingerprint, isKeyFingerprint } from '../auth/keys/key-fingerprint.ts'
import { hashKey, type VerificationKey } from '../auth/keys/verification-key.ts'

/**
 * What an update key signs: a compact JWS whose payload is a line with the document's type,
 * followed by JSON. The first line keeps one type from being used as another, or as a JWT. These
 * documents are public, and one signed with a token key would otherwise be an access token.
 */

/** Captures the payload (RFC 7515 §7.1). */
const COMPACT_JWS = /^[\w-]+\.([\w-]+)\.[\w-]+$/

/** A private key. */
export interface UpdateKey {
  readonly key: KeyObject
  readonly algorithm: string
}

export async function signDocument(
  type: string,
  claims: { readonly exp: number },
  { key, algorithm }: UpdateKey,
): Promise<string> {
  const kid = formatKeyFingerprint(hashKey(createPublicKey(key)))
  return new CompactSign(Buffer.from(`${type}\n${JSON.stringify(claims)}`))
    .setProtectedHeader({ alg: algorithm, kid })
    .sign(key)
}

export async function isSignedByAny(
  jws: string,
  keys: readonly VerificationKey[],
): Promise<boolean> {
  const results = await Promise.allSettled(
    keys.map(async ({ key, algorithms }) =>
      compactVerify(jws, key, { algorithms: [...algorithms] }),
    ),
  )
  return results.some(({ status }) => status === 'fulfilled')
}

const claimsShape = shapeValidator({ exp: 'integer' })

/** Reads a document without verifying it. Undefined if it is malformed or of another type. */
export function decodeDocument(
  type: string,
  jws: string,
): { readonly claims: unknown; readonly keyFingerprint: string } | undefined {
  try {
    const { kid } = decodeProtectedHeader(jws)
    const payload = Buffer.from(COMPACT_JWS.exec(jws)?.[1] ?? '', 'base64url').toString()
    if (!payload.startsWith(`${type}\n`)) return undefined
    const claims = claimsShape(tryParseJson(payload.slice(type.length)))
    if (claims === undefined || Number.isNaN(new Date(claims.exp * 1_000).getTime()))
      return undefined
    return typeof kid === 'string' && isKeyFingerprint(kid)
      ? { claims, keyFingerprint: kid }
      : undefined
  } catch {
    return undefined
  }
}
