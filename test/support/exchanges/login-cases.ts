import { randomUUID } from 'node:crypto'
import { expect, onTestFinished } from 'vitest'
import { listen } from '#sdk/index.ts'
import { ERROR_REPLIES } from '#io/net/http/local-reply.ts'
import { waitForEndpoint } from '../piko/cluster.ts'
import { NtlmService, ntlmMessage } from '../auth/ntlm-service.ts'
import { startAgent, startTcpAgent } from '../piko/piko.ts'
import { ManyTunnels } from '../piko/tunnels.ts'
import { errorResponse, type ExchangeCase, type ExchangeCases } from './exchange-case.ts'
import { WEBSOCKET, type SentHeaders } from './exchange-client.ts'
import type { Fixture, FixtureClient } from './fixture.ts'

const LOGGED_OUT = '401 NTLM'
export const VIA = { via: '1.1 proxy' }

const step = (type: 1 | 3, user = '', scheme = 'NTLM') => ({
  authorization: `${scheme} ${ntlmMessage(type, user)}`,
})

/** The response that a client gets: `200 user=alice`, `401 NTLM`, … */
async function getLoginState({ get }: FixtureClient, fields: SentHeaders = {}): Promise<string> {
  const { status, body, headers } = await get(fields)
  return `${status} ${body || headers['www-authenticate']}`
}

/** The whole handshake over one connection. Returns the last response. */
async function logIn(
  client: FixtureClient,
  user: string,
  fields: SentHeaders = {},
  scheme = 'NTLM',
) {
  expect(await getLoginState(client, fields)).toBe(LOGGED_OUT)
  expect(await getLoginState(client, { ...fields, ...step(1, '', scheme) })).toMatch(/^401/)
  const last = await getLoginState(client, { ...fields, ...step(3, user, scheme) })
  return last.replace(scheme, 'NTLM')
}

/**
 * The response after a login. An HTTP/2 connection may carry several users, so it keeps no login.
 */
const loggedIn = ({ protocol }: Fixture, user: string) =>
  protocol === 'HTTP/2' ? LOGGED_OUT : `200 user=${user}`

type Binding = 'bound' | 'unbound'

/** A client logs in, and no other client gets its login. */
async function tryLogin(
  fixture: Fixture,
  binding: Binding,
  fields: SentHeaders = {},
  scheme = 'NTLM',
) {
  const own = binding === 'bound' ? loggedIn(fixture, 'alice') : LOGGED_OUT
  const alice = await fixture.connect()
  expect([await logIn(alice, 'alice', fields, scheme), await getLoginState(alice, fields)]).toEqual(
    [own, own],
  )
  const others = Array.from({ length: 4 }, async () =>
    getLoginState(await fixture.connect(), fields),
  )
  expect(new Set(await Promise.all(others))).toEqual(new Set([LOGGED_OUT]))
}

/**
 * Builds a case that checks whether a login with each set of headers is bound to its connection.
 */
export function loginIs(binding: Binding, ...sets: readonly SentHeaders[]): ExchangeCase {
  return async (fixture) => {
    const service = await NtlmService.start()
    await fixture.serve(service)
    for (const fields of sets) await tryLogin(fixture, binding, fields)
    expect(service.fields.join()).not.toMatch(/x-piko-connection/i)
  }
}

/** Connection-bound logins (NTLM and Negotiate) never leak to another client. */
export const LOGIN_CASES: ExchangeCases = {
  'an NTLM or Negotiate login applies only to its own connection': async (fixture) => {
    const service = await NtlmService.start()
    // Two agents, so that pinning to the node alone would not do.
    const agents = [await fixture.serve(service), await fixture.serve(service)]
    for (const scheme of ['NTLM', 'Negotiate', 'NTLM', 'NTLM'])
      await tryLogin(fixture, 'bound', {}, scheme)
    const logs = [...agents, fixture.owner, fixture.other].map(({ log }) => log.everything())
    expect(JSON.stringify([service.fields, logs])).not.toMatch(/x-piko-connection/i)
  },

  'concurrent logins through several agents and nodes stay isolated': async (fixture) => {
    const service = await NtlmService.start()
    for (let i = 0; i < 2; i++) await fixture.serve(service)
    const users = Array.from({ length: 16 }, async (_, i) => {
      const client = await fixture.connect(i % 2 === 0 ? fixture.owner : fixture.node)
      const isAnonymous = i % 4 === 0
      const seen = new Set(isAnonymous ? [] : [await logIn(client, `user-${i}`)])
      for (let asked = 0; asked < 5; asked++) seen.add(await getLoginState(client))
      expect([...seen]).toEqual([isAnonymous ? LOGGED_OUT : loggedIn(fixture, `user-${i}`)])
    })
    await Promise.all(users)
  },

  'the pinned login of an HTTP/1.1 client never leaks to another client': async (fixture) => {
    await fixture.serve(await NtlmService.start())
    const alice = await fixture.connect(fixture.node, 'HTTP/1.1')
    expect(await logIn(alice, 'alice')).toBe('200 user=alice')
    const bob = loggedIn(fixture, 'bob')
    expect([await logIn(fixture, 'bob'), await getLoginState(fixture)]).toEqual([bob, bob])
    expect(await getLoginState(alice)).toBe('200 user=alice')
  },

  'a login through another proxy is not pinned': loginIs(
    'unbound',
    VIA,
    { 'x-forwarded-for': '192.0.2.1' },
    { forwarded: 'for=192.0.2.1' },
  ),

  'a client cannot spoof x-piko-connection-id': loginIs('bound', {
    'x-piko-connection-id': '0'.repeat(32),
  }),

  'TCP agents and SDK listeners use a new connection for each request': async (fixture) => {
    const { owner, other } = fixture
    const service = await NtlmService.start()
    const endpointId = randomUUID()
    const url = `http://127.0.0.1:${owner.addresses.upstream.port}`
    const listener = await listen(endpointId, { url, tunnels: 1 })
    onTestFinished(async () => listener.shutdown())
    listener.forwardTo(service.port)
    await fixture.serve(service, [], startTcpAgent)
    await tryLogin(fixture, 'unbound')
    await waitForEndpoint(other, owner.id, { endpointId })
    await tryLogin(fixture, 'unbound', { 'x-piko-endpoint': endpointId })
    expect(service.fields.join()).not.toMatch(/x-piko-connection/i)
  },

  'an agent that cannot isolate logins is never sent one': async ({ owner, other, get, send }) => {
    const prefix = randomUUID()
    const endpointId = `${prefix}0`
    // It announces nothing, like agents of the Go Piko.
    await ManyTunnels.open(owner.addresses.upstream, 1, 1, prefix)
    await waitForEndpoint(other, owner.id, { endpointId })
    expect(await get({ 'x-piko-endpoint': endpointId })).toMatchObject({ status: 200, body: 'ok' })
    const login = { 'x-piko-endpoint': endpointId, ...step(1) }
    const refused = errorResponse(502, ERROR_REPLIES.sharedLogin.error)
    expect(await get(login)).toMatchObject(refused)
    expect(await get({ ...login, ...VIA })).toMatchObject(refused)
    expect(await send(WEBSOCKET, login).response()).toMatchObject(refused)
    // With an agent that does, logins go there and nowhere else.
    await startAgent(owner.addresses.upstream, await NtlmService.start(), { endpointId })
    await waitForEndpoint(other, owner.id, { endpointId, upstreams: 2 })
    for (let i = 0; i < 4; i++) expect((await get(login)).status).toBe(401)
  },
}
