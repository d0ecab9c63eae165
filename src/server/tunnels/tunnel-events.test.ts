import { expect, test } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import type { Registration } from './handshake/handshake.ts'
import { TunnelEvents, type TunnelCloseInfo } from './tunnel-events.ts'

const LOST: TunnelCloseInfo = {
  code: 'connection-lost',
  wasAskedToReconnect: false,
  hasExpired: false,
}
const MOVED: TunnelCloseInfo = { code: 'closed', wasAskedToReconnect: true, hasExpired: false }

function registration(listenerId: string, isReplacement = false): Registration {
  return {
    endpointId: 'shop',
    hosts: [],
    routeKey: asRouteKey('shop'),
    tenantId: 'acme',
    grant: undefined,
    expiresAtMs: Number.POSITIVE_INFINITY,
    clientIp: '192.0.2.1',
    clientPort: 50_000,
    announcement: {
      ...DEFAULT_ANNOUNCEMENT,
      listenerId,
      name: 'vm1',
      labels: new Map([['region', 'eu']]),
    },
    isMakeBeforeBreak: listenerId !== '',
    wantsMoreNodes: false,
    isReplacement,
    release: () => {},
  }
}

/** The events, and the function that records them. */
function recorded() {
  const heard: string[] = []
  const events = new TunnelEvents(({ type, subject, tenantId, data }) => {
    heard.push(`${type} ${tenantId} ${subject} ${String(data?.['reason'] ?? data?.['agent'])}`)
  })
  return { heard, events }
}

test('TunnelEvents: emits events once per agent listener, even if it has several tunnels to the node', () => {
  const { heard, events } = recorded()
  const ends = [1, 2, 3].map(() => events.opened(registration('a1')))
  for (const end of ends) end(LOST)
  expect(heard).toEqual([
    'tunnel.connected acme shop vm1',
    'tunnel.disconnected acme shop connection-lost',
  ])
})

test('TunnelEvents: an agent listener that reconnects to another node emits no event on either node', () => {
  const { heard, events } = recorded()
  const end = events.opened(registration('a1'))
  events.opened(registration('a2', true))
  heard.length = 0
  end(MOVED)
  expect(heard).toEqual([])
})

test('TunnelEvents: reports a disconnect if a tunnel times out or its token expires after the agent was asked to reconnect', () => {
  const { heard, events } = recorded()
  events.opened(registration('a1'))({ ...MOVED, code: 'keep-alive-timeout' })
  events.opened(registration('a1'))({ ...MOVED, hasExpired: true })
  expect(heard.filter((text) => text.includes('disconnected'))).toEqual([
    'tunnel.disconnected acme shop keep-alive-timeout',
    'tunnel.disconnected acme shop token-expired',
  ])
})

test('TunnelEvents: reports each tunnel separately for agents without an announcement', () => {
  const { heard, events } = recorded()
  const ends = [1, 2].map(() => events.opened(registration('')))
  for (const end of ends) end(MOVED)
  expect(heard.map((text) => text.split(' ')[0])).toEqual([
    'tunnel.connected',
    'tunnel.connected',
    'tunnel.disconnected',
    'tunnel.disconnected',
  ])
})
