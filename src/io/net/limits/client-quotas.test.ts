import { EventEmitter } from 'node:events'
import { expect, test } from 'vitest'
import { ClientQuotas } from './client-quotas.ts'
import { CidrSet } from './cidr-set.ts'

const from = (remoteAddress) => Object.assign(new EventEmitter(), { remoteAddress })

test.each([
  ['192.0.2.1', '192.0.2.1', true],
  ['192.0.2.1', '192.0.2.2', false],
  ['2001:db8::1', '2001:db8::2', true],
  ['10.0.0.1', '10.0.0.1', false],
])('ClientQuotas: connections from %s and %s share a quota: %s', (one, other, isSame) => {
  const turns = new ClientQuotas(new CidrSet(['10.0.0.0/8']))
  expect(turns.getQuota(from(one)) === turns.getQuota(from(other))).toBe(isSame)
})

test("ClientQuotas: removes a client's entry when its last connection closes", () => {
  const turns = new ClientQuotas(new CidrSet([]))
  const [first, second, third] = [from('192.0.2.1'), from('192.0.2.1'), from('192.0.2.1')]
  const share = turns.getQuota(first)
  turns.getQuota(second)
  first.emit('close')
  expect(turns.getQuota(third)).toBe(share)
  for (const socket of [second, third]) socket.emit('close')
  expect(turns.getQuota(from('192.0.2.1'))).not.toBe(share)
})
