import { expect, test } from 'vitest'
import type { Grant } from '#io/auth/tokens/grant.ts'
import type { Identity, PortGate } from '#io/auth/gates/port-gate.ts'
import type { RefusalReason } from '#io/auth/gates/denial.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import type { LocalRequest } from '#io/net/edge/local-request.ts'
import type { OriginCheck } from '#io/net/http/origin-check.ts'
import { clientNetwork } from '#std/client-network.ts'
import { createBlockFilter } from '../../features/blocks/blocks.ts'
import { TenantQuotas } from '../../base/tenants/quotas.ts'
import { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { AgentAnnouncements } from './agent-announcements.ts'
import {
  Handshake,
  type AuthorizedListener,
  type Registration,
  getObservedIp,
} from './handshake.ts'
import { Placement } from '../rebalancing/placement.ts'
import { TunnelLimits } from './tunnel-limits.ts'
import type { TunnelSet } from '../tunnel-set.ts'
import type { UpstreamError } from './upstream-errors.ts'

const LISTENER_ID = 'a'.repeat(32)

const GRANT: Grant = {
  listen: ['shop', 'team-*'],
  connect: [],
  hosts: ['*.customer.com'],
  admin: undefined,
  tenantId: undefined,
  expiresAtMs: 1_000,
  keyFingerprint: 'k',
}

const TENANT_LIMITS = { endpoints: 1, connections: 2, requestsInFlight: 0, bytesPerSecond: 0 }

interface WorldOptions {
  readonly identity?: Partial<Identity> | { readonly refused: RefusalReason }
  readonly liveNodes?: number
  readonly hasJustOpened?: boolean
  readonly foreignOrigin?: string
  readonly tenantNamespaces?: boolean
  readonly maxTunnels?: number
}

/** A Handshake with fake dependencies. */
class World {
  /** The denial reasons that were counted. */
  readonly refused: RefusalReason[] = []
  /** Limits that were exceeded. */
  readonly exceeded: string[] = []
  /** The keys of the verification queues that tokens used. */
  readonly lines: string[] = []
  readonly limits: TunnelLimits
  readonly handshake: Handshake

  constructor(options: WorldOptions = {}) {
    const { identity = {}, maxTunnels = 0 } = options
    this.limits = new TunnelLimits({
      maxTunnels,
      maxTunnelsPerAddress: 0,
      isExempt: () => false,
      onLimitExceeded: (limit) => this.exceeded.push(limit),
    })
    const tunnels = {
      isReconnectExpected: () => false,
      hasJustOpened: () => options.hasJustOpened === true,
    }
    const exceeded = (tenantId: string, limit: string): void => {
      this.exceeded.push(`${tenantId} ${limit}`)
    }
    const tenant = { id: 'acme', limits: TENANT_LIMITS }
    const block = createBlockFilter(Number.POSITIVE_INFINITY)
    this.handshake = new Handshake({
      gate: this.gate({ grant: undefined, tenantId: '', tokenHeader: undefined, ...identity }),
      originCheck: { validate: () => options.foreignOrigin } as unknown as OriginCheck,
      quotas: new TenantQuotas([tenant as never], exceeded),
      tenants: new TenantDirectory([], options.tenantNamespaces),
      tenantHosts: new Map([['acme', ['app.customer.com']]]),
      policies: { checkListener: (key) => (key === 'blocked' ? block.listener?.() : undefined) },
      placement: new Placement(
        'n1',
        () => options.liveNodes ?? 1,
        () => false,
      ),
      tunnels: tunnels as unknown as TunnelSet,
      limits: this.limits,
      announcements: new AgentAnnouncements(new RecordingLogger(), new Metrics()),
    })
  }

  private gate(outcome: Identity | { readonly refused: RefusalReason }): PortGate {
    const gate = {
      admit: ({ address }) => {
        this.lines.push(clientNetwork(address))
        return outcome
      },
      refuse: (denied: { refused: RefusalReason }) => {
        this.refused.push(denied.refused)
        return denied
      },
      getExpiryMs: ({ grant }: Identity) => grant?.expiresAtMs ?? Number.POSITIVE_INFINITY,
    }
    return gate as unknown as PortGate
  }

  async authorize(url: string, headers = {}): Promise<AuthorizedListener | UpstreamError> {
    return this.handshake.authorize(request(url, headers), '192.0.2.1')
  }

  /** Runs `authorize` and `register` for an authorized listener. */
  async register(url: string, headers = {}): Promise<Registration | UpstreamError> {
    const authorized = await this.authorize(url, headers)
    if ('error' in authorized) return expect.fail(authorized.error)
    return this.handshake.register(request(url, headers), authorized, '192.0.2.1')
  }
}

/** The parts of a request that the handshake reads. */
function request(url: string, fields: Readonly<Record<string, string>> = {}): LocalRequest {
  const headers = { host: 'node', ...fields }
  return {
    url,
    headers,
    rawHeaders: Object.entries(headers).flat(),
    socket: { remoteAddress: '::ffff:192.0.2.1', remotePort: 50_000 },
  } as unknown as LocalRequest
}

test.each([
  ['/piko/v1/upstream/shop', 'shop'],
  ['/pico/v1/listener/shop?x=1', 'shop'],
  ['/piko/v1/upstream/a%2Fb', 'a/b'],
])('Handshake: %s registers for the endpoint %s', async (url, endpointId) => {
  expect(await new World().authorize(url)).toMatchObject({ endpointId })
})

test.each([
  ['/', 404, 'not found'],
  ['/piko/v1/upstream/', 404, 'not found'],
  ['/piko/v1/upstream/a/b', 404, 'not found'],
  ['/piko/v1/upstream/%zz', 400, 'endpoint id is not valid percent-encoding'],
  ['/piko/v1/upstream/a%1fb', 400, 'endpoint id has control characters'],
  [`/piko/v1/upstream/${'a'.repeat(256)}`, 400, 'endpoint id is longer than 255 bytes'],
])('Handshake: rejects %s with %i %s', async (url, status, error) => {
  expect(await new World().authorize(url)).toEqual({ status, error })
})

test('Handshake: rejects a request from a disallowed origin', async () => {
  const world = new World({ foreignOrigin: 'origin not allowed' })
  const refusal = { status: 403, error: 'origin not allowed' }
  expect(await world.authorize('/piko/v1/upstream/shop')).toEqual(refusal)
})

test('Handshake: returns 401 for a rejected token', async () => {
  const world = new World({ identity: { refused: 'expired-token' } })
  const refusal = { status: 401, error: 'expired token' }
  expect(await world.authorize('/piko/v1/upstream/shop')).toMatchObject(refusal)
})

const HOSTS = 'x-piko-hosts'

test.each([
  ['app.customer.com, *.customer.com', '', undefined],
  ['app.customer.com, evil.com', '', 'host not permitted: evil.com'],
  ['app.customer.com', 'acme', undefined],
  ['www.customer.com', 'acme', 'host not permitted: www.customer.com'],
  ['app.customer.com', 'other', 'host not permitted: app.customer.com'],
])('Handshake: checks the host claim %s against the token and the tenant "%s"', async (...row) => {
  const [hosts, tenantId, error] = row
  const world = new World({ identity: { grant: GRANT, tenantId } })
  const outcome = await world.authorize('/piko/v1/upstream/shop', { [HOSTS]: hosts })
  if (error === undefined) expect(outcome).toMatchObject({ hosts: hosts.split(', ') })
  else expect(outcome).toEqual({ status: 403, error })
})

test('Handshake: rejects host claims without a token or in a malformed header', async () => {
  const world = new World()
  const claim = async (hosts: string) =>
    world.authorize('/piko/v1/upstream/shop', { [HOSTS]: hosts })
  expect(await claim('app.customer.com')).toMatchObject({ status: 403 })
  expect(await claim('app customer')).toEqual({ status: 400, error: `invalid ${HOSTS}` })
})

test('Handshake: a token permits only the endpoints that it lists', async () => {
  const world = new World({ identity: { grant: GRANT } })
  expect(await world.authorize('/piko/v1/upstream/team-a')).toMatchObject({ endpointId: 'team-a' })
  expect(await world.authorize('/piko/v1/upstream/wiki')).toMatchObject({
    status: 401,
    error: 'endpoint not permitted',
  })
  expect(world.refused).toEqual(['endpoint-not-permitted'])
})

test('Handshake: the tenant id counts towards the endpoint id length limit', async () => {
  const url = `/piko/v1/upstream/${'a'.repeat(251)}`
  const identity = { tenantId: 'acme' }
  expect(await new World({ identity }).authorize(url)).toMatchObject({ status: 400 })
  const shared = new World({ identity, tenantNamespaces: false })
  expect(await shared.authorize(url)).toMatchObject({ identity: { tenantId: 'acme' } })
})

test("Handshake: the registration contains the listener's details", async () => {
  const world = new World({ identity: { grant: GRANT, tenantId: 'acme' }, liveNodes: 1 })
  const agent = `id="${LISTENER_ID}", name="web", features=(moves-first)`
  const registration = await world.register('/piko/v1/upstream/shop', { 'x-piko-agent': agent })
  expect(registration).toMatchObject({
    endpointId: 'shop',
    routeKey: 'acme\u001fshop',
    tenantId: 'acme',
    expiresAtMs: 1_000,
    clientIp: '192.0.2.1',
    clientPort: 50_000,
    announcement: { listenerId: LISTENER_ID, name: 'web' },
    isMakeBeforeBreak: true,
    wantsMoreNodes: true,
  })
})

test('Handshake: rejects a renewed token for a blocked endpoint or a different tenant', async () => {
  const world = new World({ identity: { grant: GRANT } })
  const registration = await world.register('/piko/v1/upstream/shop')
  const next = (changed) => world.handshake.reauthorize({ ...registration, ...changed }, 'Bearer x')
  expect(next({})).toMatchObject({ grant: GRANT, expiresAtMs: 1_000 })
  expect(next({ routeKey: 'blocked' })).toMatchObject({ error: 'endpoint is blocked' })
  expect(next({ tenantId: 'acme' })).toMatchObject({ error: 'unknown tenant' })
})

test('Handshake: token renewals use a per-client verification queue, separate from the queue for new tunnels', async () => {
  const world = new World({ identity: { grant: GRANT } })
  const registration = await world.register('/piko/v1/upstream/shop')
  for (const clientIp of [registration.clientIp, '2001:db8::1', '2001:db8::2']) {
    await world.handshake.reauthorize({ ...registration, clientIp }, 'Bearer x')
  }
  expect(new Set(world.lines).size).toBe(3)
  expect(world.lines[2]).toBe(world.lines[3])
})

test('Handshake: an agent listener that announces no features is registered without make-before-break support', async () => {
  const world = new World({ liveNodes: 2 })
  const registration = await world.register('/piko/v1/upstream/shop')
  expect(registration).toMatchObject({
    routeKey: 'shop',
    expiresAtMs: Infinity,
    isMakeBeforeBreak: false,
    wantsMoreNodes: false,
  })
  const older = await world.register('/piko/v1/upstream/shop', { 'x-piko-client': '1' })
  expect(older).toMatchObject({ isMakeBeforeBreak: true })
})

test('Handshake: without tenant namespaces, the route key is the plain endpoint id', async () => {
  const world = new World({ identity: { tenantId: 'acme' }, tenantNamespaces: false })
  expect(await world.register('/piko/v1/upstream/shop')).toMatchObject({ routeKey: 'shop' })
})

test('Handshake: a draining node redirects agents to other nodes before it checks any limit', async () => {
  const world = new World({ liveNodes: 2, maxTunnels: 1 })
  world.limits.opened('192.0.2.9')
  world.handshake.startDraining()
  expect(await world.register('/piko/v1/upstream/shop')).toEqual({
    status: 503,
    error: 'node is leaving',
    headers: { 'x-piko-other-nodes': '2' },
  })
  // Placement is checked before the limits.
  expect(world.exceeded).toEqual([])
})

test("Handshake: redirects a listener's second tunnel to another node", async () => {
  const world = new World({ liveNodes: 3, hasJustOpened: true })
  expect(await world.register('/piko/v1/upstream/shop')).toEqual({
    status: 503,
    error: 'the listener has a tunnel to this node',
    headers: { 'x-piko-other-nodes': '2' },
  })
})

test("Handshake: returns 503 at the node's tunnel limit", async () => {
  const world = new World({ identity: { tenantId: 'acme' }, maxTunnels: 1 })
  const ended = world.limits.opened('192.0.2.9')
  const refusal = { status: 503, error: 'too many tunnels on this node' }
  expect(await world.register('/piko/v1/upstream/shop')).toEqual(refusal)
  ended()
  // Nothing was counted for the tenant, so its single endpoint slot is free.
  expect(await world.register('/piko/v1/upstream/wiki')).toMatchObject({ tenantId: 'acme' })
})

test("Handshake: enforces a tenant's endpoint and tunnel limits", async () => {
  const world = new World({ identity: { tenantId: 'acme' } })
  const first = await world.register('/piko/v1/upstream/shop')
  const another = await world.register('/piko/v1/upstream/wiki')
  expect(another).toEqual({ status: 429, error: 'too many endpoints of the tenant' })
  await world.register('/piko/v1/upstream/shop')
  const third = await world.register('/piko/v1/upstream/shop')
  expect(third).toEqual({ status: 429, error: 'too many connections of the tenant' })
  expect(world.exceeded).toEqual(['acme endpoints', 'acme connections'])
  if ('error' in first) expect.fail(first.error)
  first.release()
  first.release()
  expect(await world.register('/piko/v1/upstream/shop')).toMatchObject({ tenantId: 'acme' })
  expect(await world.register('/piko/v1/upstream/shop')).toMatchObject({ status: 429 })
})

test('Handshake: returns a retryable 503 for a blocked endpoint', async () => {
  const refusal = await new World().register('/piko/v1/upstream/blocked')
  expect(refusal).toMatchObject({ status: 503, error: 'endpoint is blocked', kind: 'request' })
})

test.each([
  ['an untrusted proxy', '192.0.2.1, 203.0.113.9', '10.0.0.1', '203.0.113.9'],
  ['two trusted proxies', '203.0.113.9, 10.0.0.2', '203.0.113.9', '203.0.113.9'],
  ['a proxy that hides the address', 'unknown', '10.0.0.1', '10.0.0.1'],
])("an agent's observed IP behind %s", (_name, forwardedFor, clientIp, expected) => {
  const socket = { remoteAddress: '10.0.0.1' }
  const rawHeaders = ['X-Forwarded-For', forwardedFor]
  expect(getObservedIp({ socket, rawHeaders }, clientIp)).toBe(expected)
})
