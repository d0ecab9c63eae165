import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { NO_FEATURES } from '#core/protocol/features.ts'
import { PROXY_ADDRESS_KEY, endpointKey } from '#core/routing-table/node.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { listen } from '#io/net/socket/listen.ts'
import { TcpTransport } from '#io/mux/tcp-transport.ts'
import { PrimaryComponents } from './primary-components.ts'
import { StreamKind } from '../cluster/membership/gossip-port.ts'
import { serverConfig } from '../settings.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { eventually } from '#test/support/runner/eventually.ts'

/** How the parts of a node are connected. Nothing listens, and no membership is started. */

const LOOPBACK = { host: '127.0.0.1', port: 0 }

function builtNode(...argv: string[]): PrimaryComponents {
  return new PrimaryComponents(loadConfig(serverConfig, { argv }), new RecordingLogger())
}

const upserted = (key: string, value: string) =>
  ({ type: 'upserted', id: 'n2', key, value }) as const

test('PrimaryComponents: aborts requests relayed to an expired or unreachable node', () => {
  const { membership, relays } = builtNode()
  const drop = vi.spyOn(relays, 'markUnresponsive')
  membership.event({ type: 'unreachable', id: 'n2' })
  membership.event({ type: 'expired', id: 'n3', generation: 1, refutationCount: 0 })
  expect(drop.mock.calls).toEqual([['n2'], ['n3']])
})

test('PrimaryComponents: does not abort requests relayed to a node that leaves gracefully', () => {
  const { membership, relays } = builtNode()
  const drop = vi.spyOn(relays, 'markUnresponsive')
  membership.event({ type: 'left', id: 'n2', generation: 1, refutationCount: 0 })
  expect(drop).not.toHaveBeenCalled()
})

test('PrimaryComponents: resumes requests waiting for an endpoint when another node advertises it', () => {
  const { membership, router } = builtNode()
  const appeared = vi.spyOn(router, 'onEndpointAvailable')
  membership.event(upserted(endpointKey(asRouteKey('shop')), '1'))
  membership.event(upserted(endpointKey(asRouteKey('wiki')), '0'))
  expect(appeared.mock.calls).toEqual([['shop']])
})

test('PrimaryComponents: notifies tunnels when a peer opens its ports or becomes reachable again', () => {
  const { membership, upstream } = builtNode()
  const redial = vi.spyOn(upstream.tunnels, 'redial')
  membership.event(upserted(PROXY_ADDRESS_KEY, '10.0.0.2:8000'))
  expect(redial).toHaveBeenCalledExactlyOnceWith({ reason: 'peer-joined' })
  membership.event({ type: 'reachable', id: 'n2' })
  expect(redial).toHaveBeenCalledTimes(2)
})

test('PrimaryComponents: advertises a local endpoint and resumes the requests waiting for it', () => {
  const { registry, membership, router } = builtNode()
  const advertised = vi.spyOn(membership, 'advertiseEndpoint').mockReturnValue()
  const appeared = vi.spyOn(router, 'onEndpointAvailable')
  const remove = registry.add(asRouteKey('shop'), {
    canOpenStream: true,
    streamCount: 0,
    open: () => undefined,
    remoteAddress: '192.0.2.1:50000',
    announcement: DEFAULT_ANNOUNCEMENT,
    listenerId: '',
    watchClose: () => () => {},
  })
  remove()
  expect(advertised.mock.calls).toEqual([
    ['shop', 1],
    ['shop', 0],
  ])
  expect(appeared.mock.calls).toEqual([['shop']])
})

test('PrimaryComponents: ejects a node if a relay session to it cannot be opened', async () => {
  const { relays, table } = builtNode()
  onTestFinished(() => relays.close())
  const closed = createServer()
  const { port } = await listen(closed, LOOPBACK, 'gossip')
  closed.close()
  await once(closed, 'close')
  const gossipAddress = `127.0.0.1:${port}`
  const peer = { id: 'n2', gossipAddress, relayVersion: 1, features: NO_FEATURES }
  const preamble = {
    routeKey: asRouteKey('e'),
    tenantId: '',
    clientAddress: '',
    kind: 'request',
  } as const
  relays.createUpstream(peer, preamble, () => {})
  await eventually(() => expect(table.ejections.isEjected('n2', performance.now())).toBe(true))
})

test('PrimaryComponents: routes datagrams and sync streams to membership, and relay streams to the relay sessions', async () => {
  const { gossipPort, membership, relays } = builtNode()
  const packet = vi.spyOn(membership, 'onPacket').mockReturnValue()
  const syncAsked = vi.spyOn(membership, 'acceptSync').mockImplementation((socket) => {
    socket.destroy()
  })
  const accepted = vi.spyOn(relays, 'accept').mockImplementation((transport) => {
    transport.destroy()
  })
  const { port } = await gossipPort.listen(LOOPBACK)
  onTestFinished(async () => gossipPort.close())
  const { gossipPort: other } = builtNode()
  await other.listen(LOOPBACK)
  onTestFinished(async () => other.close())
  const address = `127.0.0.1:${port}`
  other.dial(address, StreamKind.sync, () => {})
  other.dial(address, StreamKind.relay, () => {})
  await eventually(() => expect(syncAsked).toHaveBeenCalledTimes(1))
  await eventually(() => expect(accepted).toHaveBeenCalledTimes(1))
  expect(accepted.mock.calls[0]?.[0]).toBeInstanceOf(TcpTransport)
  await eventually(() => {
    other.send(address, Buffer.from('news'))
    expect(packet.mock.calls[0]?.[1]).toEqual(Buffer.from('news'))
  })
})
