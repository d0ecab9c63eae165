import { expect, onTestFinished, test, vi } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { Placement } from './placement.ts'
import type { TunnelSet } from '../tunnel-set.ts'

const LISTENER = { routeKey: asRouteKey('shop'), listenerId: 'a'.repeat(32) }

/** The node "n/1" in a cluster with the given number of live nodes. */
function placement(liveNodes = 2, hasMost = false): Placement {
  return new Placement(
    'n/1',
    () => liveNodes,
    () => hasMost,
  )
}

function tunnels({ isReconnectExpected = false, hasJustOpened = false } = {}): TunnelSet {
  return {
    isReconnectExpected: () => isReconnectExpected,
    hasJustOpened: () => hasJustOpened,
    hasActiveTunnel: () => hasJustOpened,
  } as unknown as TunnelSet
}

test('Placement: responses carry the percent-encoded node id and the live node count', () => {
  expect(placement(3).headers()).toEqual({ 'x-piko-node': 'n%2F1', 'x-piko-cluster': '3' })
})

test.each([
  [{}, 1, true],
  [{}, 2, false],
  [{ 'x-piko-wants-nodes': '3' }, 2, true],
  [{ 'x-piko-wants-nodes': '3' }, 3, false],
  [{ 'x-piko-wants-nodes': 'many' }, 1, false],
])(
  'Placement: a listener that sends the headers %j in a %i-node cluster needs tunnels to ' +
    'more nodes: %s',
  (...row) => {
    const [headers, liveNodes, isShort] = row
    expect(placement(liveNodes).wantsMoreNodes(headers)).toBe(isShort)
  },
)

test.each(['n%2F1', 'n2, n%2F1', ' n%2F1 ,n2'])(
  'Placement: redirects a tunnel handshake whose x-piko-avoid header %j lists the local node',
  (nodes) => {
    const headers = { 'x-piko-avoid': nodes }
    const why = placement().findRedirectReason(headers, LISTENER, tunnels())
    expect(why).toBe('the listener avoids this node')
    // A listener that was asked to reconnect with a fresh token may use any node.
    const renewing = tunnels({ isReconnectExpected: true, hasJustOpened: true })
    expect(placement().findRedirectReason(headers, LISTENER, renewing)).toBeUndefined()
  },
)

test('Placement: accepts a tunnel handshake whose x-piko-avoid header lists only other nodes', () => {
  const headers = { 'x-piko-avoid': 'n2,n%2F11,n/1' }
  expect(placement().findRedirectReason(headers, LISTENER, tunnels())).toBeUndefined()
})

test("Placement: redirects an agent listener's second tunnel to another node if its first tunnel has just opened", () => {
  const opened = tunnels({ hasJustOpened: true })
  expect(placement(2).findRedirectReason({}, LISTENER, opened)).toBe(
    'the listener has a tunnel to this node',
  )
  expect(placement(1).findRedirectReason({}, LISTENER, opened)).toBeUndefined()
  expect(placement(2).findRedirectReason({}, LISTENER, tunnels())).toBeUndefined()
})

test('Placement: accepts an additional tunnel from an agent listener that sends the x-piko-holds header', () => {
  const headers = { 'x-piko-holds': '3' }
  const opened = tunnels({ hasJustOpened: true })
  expect(placement().findRedirectReason(headers, LISTENER, opened)).toBeUndefined()
})

test("Placement: the node with the most tunnels redirects an agent listener's second tunnel even if the handshake has an x-piko-holds header", () => {
  const why = (set: TunnelSet) =>
    placement(2, true).findRedirectReason({ 'x-piko-holds': '0' }, LISTENER, set)
  expect(why(tunnels())).toBeUndefined()
  expect(why(tunnels({ hasJustOpened: true }))).toBe('the listener has a tunnel to this node')
})

test('Placement: a refusal reports the number of other nodes, excluding draining nodes', () => {
  expect(placement(3).redirectHeaders(false)).toEqual({ 'x-piko-other-nodes': '2' })
  expect(placement(3).redirectHeaders(true)).toEqual({ 'x-piko-other-nodes': '3' })
})

test('Placement: an agent listener that reports three extra tunnels to this node counts as unable to reach other nodes for a few seconds', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const node = placement()
  node.recordDial({ 'x-piko-holds': '2' })
  expect(node.hasStuckListener).toBe(false)
  node.recordDial({ 'x-piko-holds': '3' })
  expect(node.hasStuckListener).toBe(true)
  vi.advanceTimersByTime(4_000)
  expect(node.hasStuckListener).toBe(false)
})
