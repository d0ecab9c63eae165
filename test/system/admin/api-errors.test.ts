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

async function startNode(flags = []) {
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`, ...flags])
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

const rule = (settings) => ['PUT /access/rules/r', { endpoint: 'a', allow: [], ...settings }]
const service = (settings) => [
  'POST /services',
  { id: 's', via: 'n', target: 'db:1', protocol: 'tcp', ...settings },
]
const LIST_HINT = 'write one rule for each, or a pattern with *'

/** Each row has a request, the `error` of 0.6.0, and a part of the message. */
const REWORDED_ERRORS = [
  [
    rule({ endpoint: 'a,b' }),
    `endpoint is no list: ${LIST_HINT}, which also matches a comma in an id`,
    'endpoint must not be a list',
  ],
  [
    rule({ endpoint: 'https://a' }),
    'endpoint is a URL: write the id of the endpoint, such as wiki, and put a path in path',
    'not a URL',
  ],
  [rule({ tenant: 'a,b' }), `tenant is no list: ${LIST_HINT}`, 'tenant must not be a list'],
  [
    rule({ tenant: 'a b' }),
    'tenant matches nothing: write an id (up to 64 of A-Z a-z 0-9 . _ -), or a pattern with *',
    'not a valid tenant ID',
  ],
  [
    rule({ networks: ['x'], rate: 'x' }),
    'networks: not an address or a network; rate is not a rate',
    'networks: an item is not an IP address or CIDR range; rate',
  ],
  [
    rule({ allow: ['basic', 'forward'] }),
    'allow: basic needs users_file; allow: forward needs forward_url',
    'a rule that allows "forward" must also set "forward_url"',
  ],
  [['POST /tenants', { id: 't', auth: {} }], 'tenant auth disabled', 'auth needs a key'],
  [service({ host: 'a' }), 'host is for the protocols http and https', 'can be set only with'],
  [
    service({ server_name: 'a' }),
    'server_name, root_cas and insecure_skip_verify are for the protocol https',
    'can be set only with',
  ],
  [
    ['GET /access/explain?url=/'],
    'the url names no endpoint; give the endpoint, too',
    'also pass "endpoint"',
  ],
  [['POST /nodes/local/drain', {}], 'no other node can take its tunnels', 'cannot be drained'],
  [
    ['POST /endpoints/a/ports', {}],
    '"a" gets no port: the endpoint needs a token, so the port needs networks or public',
    '--networks or --public',
  ],
  [
    ['POST /endpoints/closed/ports', { public: true }],
    '"closed" gets no port: the rule of the endpoint admits nobody',
    'access rule admits nobody',
  ],
  [
    ['POST /endpoints/claims/ports', { public: true }],
    '"claims" gets no port: the rule asks for claims, which no client of a port has',
    'requires token claims',
  ],
]

test('a reworded error keeps its released error string', async () => {
  const { send } = await startNode([`--proxy.auth.hmac-secret-key=${key.verifier}`])
  const putRule = async (body) => send('write', `PUT /api/v1/access/rules/${body.endpoint}`, body)
  await putRule({ endpoint: 'closed', allow: [] })
  await putRule({ endpoint: 'claims', allow: ['token'], claims: { groups: ['ops'] } })
  for (const [[requestLine, body], error, message] of REWORDED_ERRORS) {
    const response = await send('write', requestLine.replace(' ', ' /api/v1'), body)
    expect(await response.json()).toMatchObject({
      error,
      message: expect.stringContaining(message),
    })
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
