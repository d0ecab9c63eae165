import { makeSigningKey, secondsFromNow, signToken } from '#test/support/auth/token-keys.ts'

const TOKEN_LIFETIME_SECONDS = 24 * 60 * 60

/** A token, and the flags that make a node require it and an agent send it. */
export interface Credentials {
  readonly token: string
  readonly serverFlags: readonly string[]
  readonly agentFlags: readonly string[]
}

/** Creates an RS256 token that is valid for all endpoints, on the proxy and upstream ports. */
export async function createCredentials(): Promise<Credentials> {
  const key = makeSigningKey('RS256')
  const token = await signToken(key, { exp: secondsFromNow(TOKEN_LIFETIME_SECONDS) })
  return {
    token,
    serverFlags: ['proxy', 'upstream'].map(
      (port) => `--${port}.auth.rsa-public-key=${key.verifier}`,
    ),
    agentFlags: [`--connect.token=${token}`],
  }
}
