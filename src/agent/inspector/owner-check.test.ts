import { expect, test } from 'vitest'
import { OwnerCheck } from './owner-check.ts'

const CONNECTION = {
  localAddress: '127.0.0.1',
  localPort: 0xfc8,
  remoteAddress: '127.0.0.1',
  remotePort: 0xabcd,
}
const row = (addresses, uid, inode = 7) =>
  `  0: ${addresses} 00000000:00000000 00:00000000 00000000  ${uid}  0 ${inode} 1`
const CLIENT = '0100007F:ABCD 0100007F:0FC8 01'
const SERVER = row('0100007F:0FC8 0100007F:ABCD 01', 1_000)
const LISTENER = row('0100007F:0FC8 00000000:0000 0A', 1_000)

test.each([
  ["the owner's socket", 'owner', [SERVER, row(CLIENT, 1_000)], false],
  ["another user's socket", 'other-user', [SERVER, row(CLIENT, 1_001)], true],
  ['a closed socket that is listed as root', 'unknown', [SERVER, row(CLIENT, 0, 0)], true],
  ['the same port on another address', 'unknown', [row(CLIENT.replace('01', '02'), 1_000)], false],
  ['an unlisted client', 'unknown', [SERVER], false],
  ['an unlisted client on WSL', 'owner', [SERVER], true],
  ['a reset connection on WSL', 'unknown', [LISTENER], true],
  ['a system without socket tables', 'unsupported', [], false],
  ['a failed read', 'unknown', undefined, false],
])('OwnerCheck: %s counts as %s', async (_name, identity, rows, isWsl) => {
  const readSockets = async () => rows ?? Promise.reject(new Error('too many open files'))
  const check = new OwnerCheck({ ownerUids: [0, 1_000], isWsl, readSockets })
  expect(await check.identify(CONNECTION)).toBe(identity)
})
