import { expect, test } from 'vitest'
import { TunnelLimits, type TunnelLimitsOptions } from './tunnel-limits.ts'

const NODE_FULL = { status: 503, error: 'too many tunnels on this node' }
const ADDRESS_FULL = { status: 429, error: 'too many tunnels from this address' }

function tunnelLimits(options: Partial<TunnelLimitsOptions> = {}) {
  const exceeded: string[] = []
  const limits = new TunnelLimits({
    maxTunnels: 0,
    maxTunnelsPerAddress: 0,
    isExempt: () => false,
    onLimitExceeded: (limit, address) => exceeded.push(`${limit} ${address}`),
    ...options,
  })
  return { limits, exceeded }
}

test('TunnelLimits: refuses tunnels at the node limit until one closes', () => {
  const { limits, exceeded } = tunnelLimits({ maxTunnels: 2 })
  limits.opened('10.0.0.1')
  expect(limits.checkLimits('10.0.0.2')).toBeUndefined()
  const ended = limits.opened('10.0.0.2')
  expect(limits.checkLimits('10.0.0.3')).toEqual(NODE_FULL)
  expect(exceeded).toEqual(['max_tunnels 10.0.0.3'])
  ended()
  expect(limits.checkLimits('10.0.0.3')).toBeUndefined()
})

test('TunnelLimits: refuses tunnels at the per-address limit until one closes', () => {
  const { limits, exceeded } = tunnelLimits({ maxTunnelsPerAddress: 2 })
  const ends = [limits.opened('10.0.0.1'), limits.opened('10.0.0.1')]
  expect(limits.checkLimits('10.0.0.1')).toEqual(ADDRESS_FULL)
  expect(limits.checkLimits('10.0.0.2')).toBeUndefined()
  expect(exceeded).toEqual(['max_tunnels_per_address 10.0.0.1'])
  ends[0]?.()
  expect(limits.checkLimits('10.0.0.1')).toBeUndefined()
  ends[1]?.()
  limits.opened('10.0.0.1')
  expect(limits.checkLimits('10.0.0.1')).toBeUndefined()
})

test('TunnelLimits: only the node limit applies to exempt addresses', () => {
  const options = { maxTunnels: 3, maxTunnelsPerAddress: 1, isExempt: (ip) => ip === '10.0.0.1' }
  const { limits, exceeded } = tunnelLimits(options)
  limits.opened('10.0.0.1')
  expect(limits.checkLimits('10.0.0.1')).toBeUndefined()
  limits.opened('10.0.0.1')
  limits.opened('10.0.0.1')
  expect(limits.checkLimits('10.0.0.1')).toEqual(NODE_FULL)
  expect(exceeded).toEqual(['max_tunnels 10.0.0.1'])
})

test('TunnelLimits: 0 disables the limits', () => {
  const { limits } = tunnelLimits()
  for (let i = 0; i < 1_000; i++) limits.opened('10.0.0.1')
  expect(limits.checkLimits('10.0.0.1')).toBeUndefined()
})
