import { expect, test } from 'vitest'
import { validateSecrets, buildSignatureHeaders } from './webhook-signature.ts'

/** The example that the libraries of Standard Webhooks are tested with. */
const SECRET = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw'
const MESSAGE = {
  id: 'msg_p5jXN8AQM9LWM0D4loKWxJek',
  timestampSeconds: 1_614_265_330,
  body: '{"test": 2432232314}',
}
const SIGNATURE = 'v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE='

test('buildSignatureHeaders: produces the same signature as the Standard Webhooks libraries', () => {
  expect(buildSignatureHeaders(MESSAGE, SECRET)).toEqual({
    'webhook-id': 'msg_p5jXN8AQM9LWM0D4loKWxJek',
    'webhook-timestamp': '1614265330',
    'webhook-signature': SIGNATURE,
  })
})

test('buildSignatureHeaders: signs with every secret during rotation', () => {
  const other = `whsec_${Buffer.alloc(24).toString('base64')}`
  const fields = buildSignatureHeaders(MESSAGE, `${other} ${SECRET}`)
  expect(fields['webhook-signature']?.split(' ')).toEqual([expect.any(String), SIGNATURE])
})

test('validateSecrets: a secret must be whsec_ followed by 24 to 64 bytes in base64', () => {
  const secretOf = (bytes: number) => `whsec_${Buffer.alloc(bytes).toString('base64')}`
  const secrets = [SECRET, secretOf(24), secretOf(64), `${SECRET} ${secretOf(32)}`]
  expect(secrets.filter((secret) => validateSecrets(secret) !== undefined)).toEqual([])
  const malformed = [
    secretOf(23),
    secretOf(65),
    'hunter2',
    SECRET.slice(6),
    `${SECRET} hunter2`,
    '',
  ]
  expect(malformed.filter((secret) => validateSecrets(secret) === undefined)).toEqual([])
  expect(validateSecrets('hunter2')).not.toContain('hunter2')
})
