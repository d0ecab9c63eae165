import { expect, test } from 'vitest'
import { API_ERROR_CODES } from '#core/protocol/api-error-codes.ts'
import { presence } from '#sdk/admin/index.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'
import { startServer } from '../../support/piko/piko.ts'

const key = makeSigningKey('HS256')
const tokens = {
  none: undefined,
  read: await signToken(key, { piko: { admin: 'read' } }),
  write: await signToken(key, { piko: { admin: 'write' } }),
  expired: await signToken(key, { exp: secondsFromNow(-60) }),
  foreign: await signToken(makeSigningKey('RS256')),
}

async function startNode() {
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  const url = `http://127.0.0.1:${node.addresses.admin.port}`
  const send = async (token, requestLine, body) => {
    const [method, path] = requestLine.split(' ')
    const headers = {
      ...(tokens[token] && { authorization: `Bearer ${tokens[token]}` }),
      ...(body && { 'content-type': 'application/json' }),
    }
    return fetch(url + path, { method, headers, ...(body && { body: JSON.stringify(body) }) })
  }
  return { url, send }
}

/** The last column is the `error` of 0.5.0. */
const ERRORS = [
  ['none', 'GET /nodes', undefined, 'missing-authorization', 'missing authorization'],
  ['expired', 'GET /nodes', undefined, 'expired-token', 'expired token'],
  ['foreign', 'GET /nodes', undefined, 'invalid-token', 'invalid token'],
  [
    'read',
    'POST /tenants',
    {},
    'insufficient-scope',
    'admin scope required: piko.admin must be write',
  ],
  ['read', 'GET /nodes/x', undefined, 'not-found', 'no node "x"; GET /api/v1/nodes lists all'],
  [
    'read',
    'GET /tenants/x',
    undefined,
    'tenant-not-found',
    'no tenant "x"; GET /api/v1/tenants lists all',
  ],
  [
    'read',
    'GET /nodes?x=1',
    undefined,
    'invalid-request',
    'the query has no "x"; it has no members',
  ],
  [
    'read',
    'GET /x',
    undefined,
    'unknown-operation',
    'no operation GET /api/v1/x; GET /api/v1/openapi.json lists all operations',
  ],
  [
    'write',
    'PUT /nodes',
    {},
    'method-not-allowed',
    'this path has GET only; GET /api/v1/openapi.json lists all operations',
  ],
  [
    'write',
    'POST /tenants',
    undefined,
    'unsupported-media-type',
    'send JSON with content-type: application/json',
  ],
  ['write', 'POST /tenants', {}, 'invalid-request', 'the body needs id'],
  [
    'write',
    'POST /endpoints/a/ports',
    { public: true },
    'not-configured',
    'this node has no proxy.tcp_port_range',
  ],
]

test('API errors have a code and a message, and keep their released error string', async () => {
  const { send } = await startNode()
  for (const [token, requestLine, body, code, error] of ERRORS) {
    const response = await send(token, requestLine.replace(' ', ' /api/v1'), body)
    expect(await response.json()).toEqual({ error, code, message: expect.any(String) })
    expect(response.status).toBe(API_ERROR_CODES[code][0])
  }
})

test("routes outside the API keep the Go Piko's error bodies", async () => {
  const { send } = await startNode()
  for (const path of ['/status/cluster/nodes', '/metrics']) {
    expect(await (await send('none', `GET ${path}`)).text()).toBe(
      '{"error":"missing authorization"}',
    )
    expect(await (await send('expired', `GET ${path}`)).text()).toBe('{"error":"expired token"}')
  }
})

test("the SDK exposes the node's code and shows its message", async () => {
  const { url } = await startNode()
  await expect(presence('a', { url, token: tokens.expired })).rejects.toMatchObject({
    code: 'unauthorized',
    serverCode: 'expired-token',
    message: expect.stringContaining('piko token create'),
  })
})
