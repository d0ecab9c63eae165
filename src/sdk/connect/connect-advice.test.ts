import { expect, test } from 'vitest'
import { identifyError } from '#core/protocol/error-strings.ts'
import { getHint } from './connect-advice.ts'
import { PikoError } from './piko-error.ts'

function token(claims: object): string {
  return `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.secret-signature`
}

const ORDERS = token({ exp: 1_700_000_000, piko: { endpoints: ['orders'], tenant_id: 'acme' } })

test.each([
  ['401: missing authorization', '', 'set connect.token or connect.token_file'],
  ['401: expired token', ORDERS, 'connect.token expired at 2023-11-14T22:13:20.000Z; replace it'],
  ['401: expired token', 'malformed', 'connect.token expired; replace it'],
  [
    '401: endpoint not permitted',
    ORDERS,
    'connect.token does not permit "shop"; it permits ["orders"]',
  ],
  [
    '401: unknown tenant',
    ORDERS,
    'connect.tenant_id is "umbrella", which the server does not recognize, or the token is for ' +
      'a different tenant: "acme"',
  ],
  ['503: node is leaving', ORDERS, undefined],
])('getHint: %s', (message, credential, expected) => {
  const reason = new PikoError('unauthorized', message, {
    serverCode: identifyError(message.replace(/^\d+: /, '')).code,
  })
  const advice = getHint(reason, {
    token: credential,
    tenantId: 'umbrella',
    endpointId: 'shop',
  })
  expect(advice).toBe(expected)
  expect(advice ?? '').not.toContain('secret-signature')
})
