import { createHmac } from 'node:crypto'
import { expect, test } from 'vitest'
import { SecretText } from '#io/config/schema/secret-text.ts'
import {
  RECORD_CLASS,
  readResponse,
  RECORD_TYPE,
  writeUint16s,
  writeName,
  writeRecord,
} from './dns-message.ts'
import { verifySignature } from './tsig.ts'

const KEY = { keyName: 'piko', keyAlgorithm: 'hmac-sha256', keySecret: new SecretText(btoa('key')) }
const REQUEST_MAC = Buffer.alloc(32, 1)

/** A response without records, signed at the time 0 as RFC 8945 §4.3 says. */
function signedResponse(secret, requestMac) {
  const header = (additional) => writeUint16s(7, 0xa800, 0, 0, 0, additional)
  const algorithmAndTimes = [writeName(KEY.keyAlgorithm), writeUint16s(0, 0, 0, 300)]
  const variables = [
    writeName('piko'),
    writeUint16s(RECORD_CLASS.any, 0, 0),
    ...algorithmAndTimes,
    writeUint16s(0, 0),
  ]
  const covered = Buffer.concat([writeUint16s(32), requestMac, header(0), ...variables])
  const mac = createHmac('sha256', secret).update(covered).digest()
  const data = Buffer.concat([...algorithmAndTimes, writeUint16s(32), mac, writeUint16s(7, 0, 0)])
  const record = writeRecord({
    name: 'piko',
    type: RECORD_TYPE.tsig,
    class: RECORD_CLASS.any,
    ttl: 0,
    data,
  })
  return readResponse(Buffer.concat([header(1), record]))
}

test('verifySignature: accepts a response only if it is signed with the right key and matches the request', () => {
  const problemOf = (secret, requestMac) =>
    verifySignature(signedResponse(secret, requestMac), KEY, {
      requestMac: REQUEST_MAC,
      wallClockMs: 0,
    })
  expect(problemOf('key', REQUEST_MAC)).toBeUndefined()
  expect(problemOf('guess', REQUEST_MAC)).toContain('invalid signature')
  expect(problemOf('key', Buffer.alloc(32, 2))).toContain('invalid signature')
})
