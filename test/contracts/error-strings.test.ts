import { expect, test } from 'vitest'
import { DENIALS } from '#io/auth/gates/denial.ts'
import { ERROR_REPLIES } from '#io/net/http/local-reply.ts'
import { GOSSIP_PORT_RESPONSE, wrongPortResponse } from '#io/net/http/port-routes.ts'
import { identifyError, readServerError } from '#core/protocol/error-strings.ts'

test.each([
  [DENIALS['missing-authorization'], 'missing-authorization'],
  [DENIALS['invalid-authorization'], 'invalid-authorization'],
  [DENIALS['unsupported-auth-type'], 'invalid-authorization'],
  [DENIALS['invalid-token'], 'invalid-token'],
  [DENIALS['expired-token'], 'expired-token'],
  [DENIALS['revoked-token'], 'revoked-token'],
  [DENIALS['unmapped-token'], 'unmapped-token'],
  [DENIALS['unknown-tenant'], 'unknown-tenant'],
  [DENIALS['no-tenants-yet'], undefined],
  [DENIALS['endpoint-not-permitted'], 'endpoint-not-permitted'],
  [ERROR_REPLIES.missingEndpoint, 'missing-endpoint'],
  [ERROR_REPLIES.noUpstream, 'no-upstream'],
  [ERROR_REPLIES.ambiguous, 'ambiguous-endpoint'],
  [ERROR_REPLIES.unreachable, 'upstream-unreachable'],
  [GOSSIP_PORT_RESPONSE, 'wrong-port'],
])(
  'identifyError: the response $0.error has the code $1, and keeps its text',
  ({ error }, code) => {
    expect(identifyError(error)).toMatchObject({ code, message: error })
  },
)

test('identifyError: looks up strings of at most 2,000 characters', () => {
  expect(identifyError('host not permitted'.padEnd(2_000)).code).toBe('host-not-permitted')
  expect(identifyError('host not permitted'.padEnd(2_001)).code).toBeUndefined()
})

test('identifyError: extracts the port and the enrolled name', () => {
  expect(identifyError(wrongPortResponse('upstream', '/api/v1/nodes').error).subject).toBe(
    'upstream',
  )
  expect(identifyError('this key pair is enrolled as pump-7').subject).toBe('pump-7')
})

test("readServerError: the node's own code and message win over the table", () => {
  const body = { error: 'invalid token', code: 'from-a-newer-node', message: 'explained' }
  expect(readServerError(body)).toEqual({ code: 'from-a-newer-node', message: 'explained' })
})

test.each([undefined, null, 'text', [], {}, { error: 1 }, { code: 'x', message: 'y' }])(
  'readServerError: %j is not an error of Piko',
  (body) => expect(readServerError(body)).toBeUndefined(),
)
