import { expect, test } from 'vitest'
import {
  DEDICATED_CONNECTIONS_MAX,
  DedicatedConnectionQuota,
} from './dedicated-connection-quota.ts'

test('DedicatedConnectionQuota: a client at its quota does not block other IPs or other clients behind the same proxy', () => {
  const own = new DedicatedConnectionQuota()
  let isWanted = true
  const takeAll = (address, forwardedFor) => {
    let count = 0
    for (; own.permits({ address, forwardedFor }); count++)
      own.add({ address, forwardedFor }, () => isWanted)
    return count
  }
  const { address, client } = DEDICATED_CONNECTIONS_MAX
  expect([takeAll('proxy', 'a'), takeAll('proxy', 'b'), takeAll('proxy', 'c')]).toEqual([
    client,
    address - client,
    0,
  ])
  expect(own.permits({ address: 'other', forwardedFor: '' })).toBe(true)
  isWanted = false
  expect(own.permits({ address: 'proxy', forwardedFor: 'a' })).toBe(true)
})
