import { expect, test } from 'vitest'
import { OWN_CONNECTIONS_MAX, OwnConnections } from './own-connections.ts'

test("DedicatedConnectionQuota: reserves connections for a proxy's other clients and for other IPs", () => {
  const own = new OwnConnections()
  let isWanted = true
  const takeAll = (address, behind) => {
    let count = 0
    for (; own.permits({ address, behind }); count++) own.add({ address, behind }, () => isWanted)
    return count
  }
  const { address, client } = OWN_CONNECTIONS_MAX
  expect([takeAll('proxy', 'a'), takeAll('proxy', 'b'), takeAll('proxy', 'c')]).toEqual([
    client,
    address - client,
    0,
  ])
  expect(own.permits({ address: 'other', behind: '' })).toBe(true)
  isWanted = false
  expect(own.permits({ address: 'proxy', behind: 'a' })).toBe(true)
})
