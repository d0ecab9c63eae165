import { EventEmitter } from 'node:events'
import { expect, test } from 'vitest'
import { ClientTurns } from './client-turns.ts'
import { NetworkSet } from './network-set.ts'

const from = (remoteAddress) => Object.assign(new EventEmitter(), { remoteAddress })

test.each([
  ['192.0.2.1', '192.0.2.1', true],
  ['192.0.2.1', '192.0.2.2', false],
  ['2001:db8::1', '2001:db8::2', true],
  ['10.0.0.1', '10.0.0.1', false],
])('ClientQuotas: connections from %s and %s share a quota: %s', (one, other, isSame) => {
  const turns = new ClientTurns(new NetworkSet(['10.0.0.0/8']))
  expect(turns.shareOf(from(one)) === turns.shareOf(from(other))).toBe(isSame)
})

test('ClientQuotas: forgets a client when its last connection closes', () => {
  const turns = new ClientTurns(new NetworkSet([]))
  const [first, second, third] = [from('192.0.2.1'), from('192.0.2.1'), from('192.0.2.1')]
  const share = turns.shareOf(first)
  turns.shareOf(second)
  first.emit('close')
  expect(turns.shareOf(third)).toBe(share)
  for (const socket of [second, third]) socket.emit('close')
  expect(turns.shareOf(from('192.0.2.1'))).not.toBe(share)
})
