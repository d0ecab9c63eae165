import { randomBytes, randomUUID } from 'node:crypto'
import { DAY_MS } from '#std/duration.ts'

const ADMIN_TOKEN_TTL_S = (365 * DAY_MS) / 1_000

/** The keys of a new deployment, keyed by file name. */
export interface Keys {
  /** Credentials of the operator, which nodes never need. */
  readonly operator: Readonly<Record<'signing.pem' | 'admin.pem' | 'admin.token', string>>
  readonly public: Readonly<Record<PublicKeyName, string>>
  readonly cluster: Readonly<Record<'cluster.secret', string>>
}

export type PublicKeyName = 'public.pem' | 'admin-public.pem'

export async function generateKeys(): Promise<Keys> {
  const signingKeyModule = await import('../tokens/signing-key.ts')
  const { newSigningKey, publicPem, readSigningKey, signToken } = signingKeyModule
  const [signingPem, admin] = [newSigningKey('ES256'), newSigningKey('ES256')]
  const adminKey = await readSigningKey(admin)
  const iat = Math.floor(Date.now() / 1_000)
  const claims = { sub: 'admin', exp: iat + ADMIN_TOKEN_TTL_S, iat, jti: randomUUID() }
  return {
    operator: {
      'signing.pem': signingPem,
      'admin.pem': admin,
      'admin.token': `${await signToken({ ...claims, piko: { admin: 'write' } }, adminKey)}\n`,
    },
    public: {
      'public.pem': publicPem(await readSigningKey(signingPem)),
      'admin-public.pem': publicPem(adminKey),
    },
    cluster: { 'cluster.secret': `${randomBytes(32).toString('hex')}\n` },
  }
}
