import * as library from 'openid-client'
import { expect, test } from 'vitest'
import { readMetadata } from '#io/auth/keys/issuer-metadata.ts'
import { createClientConfiguration } from './provider.ts'

const ENTRA = 'https://login.microsoftonline.com'
const COMMON = `${ENTRA}/common/v2.0`

const encoded = (json) => Buffer.from(JSON.stringify(json)).toString('base64url')

// The library knows Entra by its host, at which no test can listen.
test.each([
  ['a', 'ann'],
  ['b', 'refused'],
])(
  'createClientConfiguration: with a multi-tenant issuer, a token issued by tenant "a" with ' +
    'the tid claim %s is %s',
  async (tid, outcome) => {
    const document = { issuer: `${ENTRA}/{tenantid}/v2.0`, token_endpoint: `${ENTRA}/token` }
    const metadata = await readMetadata(COMMON, async () => JSON.stringify(document), true)
    const configuration = await createClientConfiguration(library, COMMON, metadata, [
      'piko',
      {},
      () => {},
    ])
    const iat = Math.floor(Date.now() / 1_000)
    const claims = { iss: `${ENTRA}/a/v2.0`, tid, sub: 'ann', aud: 'piko', iat, exp: iat + 600 }
    const idToken = `${encoded({ alg: 'RS256' })}.${encoded(claims)}.AAAA`
    configuration[library.customFetch] = async () =>
      Response.json({ access_token: 'a', token_type: 'Bearer', id_token: idToken })
    const subject = await library
      .authorizationCodeGrant(configuration, new URL('https://a.test/?code=c'))
      .then(
        (tokens) => tokens.claims().sub,
        () => 'refused',
      )
    expect(subject).toBe(outcome)
  },
)
