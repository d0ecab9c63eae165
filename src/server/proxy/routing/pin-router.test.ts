import { expect, test } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, FEATURES_KEY } from '#core/routing-table/node.ts'
import { PinnedConnection, PinnedRequest } from '../../base/upstreams/connection-pin.ts'
import { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { LocalUpstream, Upstream } from '../../base/upstreams/upstream.ts'
import { PinRouter } from './pin-router.ts'
import type { RelayedPin } from '../../cluster/relay/preamble.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'

const ID = '0123456789abcdef0123456789abcdef'

function upstream(...features: ('connection-id' | 'connection-per-stream')[]) {
  const watchers = new Set<() => void>()
  const made = {
    canOpenStream: true,
    streamCount: 0,
    open: () => undefined,
    remoteAddress: '192.0.2.1:50000',
    announcement: { ...DEFAULT_ANNOUNCEMENT, features: new Set(features) },
    listenerId: '',
    watchClose: (gone: () => void) => {
      watchers.add(gone)
      return () => watchers.delete(gone)
    },
  }
  return Object.assign(made, { end: () => watchers.forEach((gone) => gone()) })
}

/** A router that records its relayed requests. */
function world() {
  const registry = new EndpointRegistry()
  const table = new ClusterTable('me', { random: () => 0, getInFlightCount: () => 0 })
  const relayed: [string, RelayedPin | undefined][] = []
  const ends: boolean[] = []
  const router = new PinRouter({
    registry,
    table,
    relay: (node, { triedNodes }, pinning) => {
      triedNodes.add(node.id)
      relayed.push([node.id, pinning])
      return { canOpenStream: true, open: () => undefined }
    },
    notify: ({ id }, _endpointId, pinning) => void relayed.push([id, pinning]),
  })
  const client = new PinnedConnection(ID, (atOnce) => ends.push(atOnce))
  const triedNodes = new Set<string>()
  const ask = (pinning: PinnedRequest): Upstream | undefined => {
    const request = {
      routeKey: asRouteKey('e'),
      clientAddress: '',
      kind: 'request',
      triedNodes,
    } as const
    return router.pick({ ...request, pinning }, pinning)
  }
  const node = (id: string, features: string): void => {
    table.addNode(id, `${id}:1`, 0)
    table.upsertKey(id, FEATURES_KEY, features, 0)
    table.upsertKey(id, endpointKey(asRouteKey('e')), '1', 0)
    table.markReachable(id)
  }
  const serve = (tunnel: LocalUpstream): (() => void) => registry.add(asRouteKey('e'), tunnel)
  return { ask, node, serve, client, relayed, ends, router }
}

test('PinRouter: picks a local tunnel whose agent supports connection pinning for NTLM and Negotiate', () => {
  const { ask, serve, client } = world()
  const fit = upstream('connection-id')
  for (const tunnel of [upstream(), fit, upstream()]) serve(tunnel)
  for (let i = 0; i < 6; i++) {
    const pinning = new PinnedRequest(asRouteKey('e'), client)
    expect(ask(pinning)).toBe(fit)
    expect(pinning.prepareHead('GET / HTTP/1.1\r\nHost: a\r\n\r\n')).toBe(
      `GET / HTTP/1.1\r\nx-piko-connection-id: ${ID}\r\nHost: a\r\n\r\n`,
    )
  }
})

test('PinRouter: sends no connection id to an agent that uses one connection per stream', () => {
  const { ask, serve, client } = world()
  serve(upstream('connection-per-stream'))
  const pinning = new PinnedRequest(asRouteKey('e'), client)
  expect(ask(pinning)).toBeDefined()
  expect(pinning.prepareHead('GET')).toBe('GET')
  pinning.onStarted()
  expect(client.getPin(asRouteKey('e'))).toBeUndefined()
})

test('PinRouter: requests stay on the pinned tunnel, and the client connection closes when that tunnel closes', () => {
  const { ask, serve, client, ends } = world()
  const tunnel = upstream('connection-id')
  const remove = serve(tunnel)
  const first = new PinnedRequest(asRouteKey('e'), client)
  ask(first)
  first.onStarted()
  serve(upstream('connection-id'))
  // The tunnel is draining and no longer gets unpinned requests.
  remove()
  for (let i = 0; i < 4; i++) expect(ask(new PinnedRequest(asRouteKey('e'), client))).toBe(tunnel)
  tunnel.end()
  expect(ends).toEqual([false])
  tunnel.canOpenStream = false
  const late = new PinnedRequest(asRouteKey('e'), client)
  expect(ask(late)).toBeUndefined()
  expect([late.abandon(), ends]).toEqual([true, [false, true]])
})

test('PinRouter: pins a connection to another node, and sends that node the connection ID', () => {
  const { ask, node, client, relayed } = world()
  node('new', 'connection-id')
  const pinning = new PinnedRequest(asRouteKey('e'), client)
  ask(pinning)
  pinning.onStarted()
  expect(relayed).toEqual([['new', { step: 'first', connectionId: ID }]])
  expect(client.getPin(asRouteKey('e'))).toEqual({ kind: 'node', nodeId: 'new' })
})

test('PinRouter: a connection pinned to a node is never routed elsewhere', () => {
  const { ask, node, client, relayed, ends } = world()
  node('n2', 'connection-id')
  node('n3', 'connection-id')
  client.pin(asRouteKey('e'), { kind: 'node', nodeId: 'n3' })
  const pinning = new PinnedRequest(asRouteKey('e'), client)
  ask(pinning)
  expect(relayed).toEqual([['n3', { step: 'pinned', connectionId: ID }]])
  // The relayed request failed, so the tunnel is gone.
  expect(ask(pinning)).toBeUndefined()
  expect([pinning.abandon(), ends]).toEqual([true, [true]])
})

test('PinRouter: notifies the node when a pinned client connection closes', () => {
  const { node, client, relayed, router } = world()
  node('n2', 'connection-id')
  client.pin(asRouteKey('e'), { kind: 'node', nodeId: 'n2' })
  client.pin(asRouteKey('f'), { kind: 'node', nodeId: 'gone' })
  for (const [endpointId, pin] of client.releaseAllPins()) router.ended(endpointId, pin, ID)
  expect(relayed).toEqual([['n2', { step: 'over', connectionId: ID }]])
})
