import { JwtVerifier } from '#io/auth/tokens/jwt-verifier.ts'
import { findCredentials } from '#io/auth/gates/credentials.ts'
import { StaticKeys } from '#io/auth/keys/key-sources.ts'
import { parseEcdsaKey } from '#io/auth/keys/verification-key.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { makeSigningKey, secondsFromNow, signToken } from '#test/support/auth/token-keys.ts'
import type { Benchmark } from './benchmark.ts'

const signer = makeSigningKey('ES256')
const verifier = new JwtVerifier({
  keySource: new StaticKeys([parseEcdsaKey(signer.verifier)]),
  audience: 'piko',
  issuer: '',
  requireEndpoints: false,
  logger: new RecordingLogger(),
  onVerified: () => {},
})

/** Request headers for 256 clients, each with a different token that has already been verified. */
const requests = await Promise.all(
  Array.from({ length: 256 }, async (_, client) => {
    const claims = { aud: 'piko', sub: `${client}`, exp: secondsFromNow(3_600) }
    const token = await signToken(signer, claims)
    await verifier.verify(token, '')
    return ['Host', 'my-endpoint.piko.example.com', 'Authorization', `Bearer ${token}`]
  }),
)

/** Measures verifying a cached token, as happens on every request after a client's first. */
const cachedToken: Benchmark = {
  name: 'verify a known token',
  run(count) {
    let cacheHits = 0
    for (let done = 0; done < count; done += 1) {
      const { token } = findCredentials(requests[done & 255] as string[], '')
      if (!(verifier.verify(token as string, '') instanceof Promise)) cacheHits += 1
    }
    return cacheHits
  },
}

export const benchmarks: readonly Benchmark[] = [cachedToken]
