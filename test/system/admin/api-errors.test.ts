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

const ERRORS = [
  ['none', 'GET /nodes', undefined, 'missing-authorization'],
  ['expired', 'GET /nodes', undefined, 'expired-token'],
  ['foreign', 'GET /nodes', undefined, 'invalid-token'],
  ['read', 'POST /tenants', {}, 'insufficient-scope'],
  ['read', 'GET /nodes/x', undefined, 'not-found'],
  ['read', 'GET /tenants/x', undefined, 'tenant-not-found'],
  ['read', 'GET /nodes?x=1', undefined, 'invalid-request'],
  ['read', 'GET /x', undefined, 'unknown-operation'],
  ['write', 'PUT /nodes', {}, 'method-not-allowed'],
  ['write', 'POST /tenants', undefined, 'unsupported-media-type'],
  ['write', 'POST /tenants', {}, 'invalid-request'],
  ['write', 'POST /endpoints/a/ports', { public: true }, 'not-configured'],
]

test('API errors have a code and a message, which the error string repeats', async () => {
  const { send } = await startNode()
  for (const [token, requestLine, body, code] of ERRORS) {
    const response = await send(token, requestLine.replace(' ', ' /api/v1'), body)
    const { error, ...rest } = await response.json()
    expect(rest).toEqual({ code, message: error })
    expect(error).toMatch(/\w/)
    expect(response.status).toBe(API_ERROR_CODES[code][0])
  }
})

const rule = (settings) => ['PUT /access/rules/r', { endpoint: 'a', allow: [], ...settings }]
const service = (settings) => [
  'POST /services',
  { id: 's', via: 'n', target: 'db:1', protocol: 'tcp', ...settings },
]

/** Each row has a request and a part of the message. */
const EXPLAINED_ERRORS = [
  [rule({ endpoint: 'a,b' }), 'endpoint must not be a list'],
  [rule({ endpoint: 'https://a' }), 'not a URL'],
  [rule({ tenant: 'a,b' }), 'tenant must not be a list'],
  [rule({ tenant: 'a b' }), 'not a valid tenant ID'],
  [
    rule({ networks: ['x'], rate: 'x' }),
    'networks: an item is not an IP address or CIDR range; rate',
  ],
  [
    rule({ allow: ['basic', 'forward'] }),
    'a rule that allows "forward" must also set "forward_url"',
  ],
  [['POST /tenants', { id: 't', auth: {} }], 'auth needs a key'],
  [service({ host: 'a' }), 'can be set only with'],
  [service({ server_name: 'a' }), 'can be set only with'],
  [['GET /access/explain?url=/'], 'also pass "endpoint"'],
  [['POST /nodes/local/drain', {}], 'cannot be drained'],
  [['POST /endpoints/a/ports', {}], '--networks or --public'],
  [['POST /endpoints/closed/ports', { public: true }], 'access rule admits nobody'],
  [['POST /endpoints/claims/ports', { public: true }], 'requires token claims'],
]

test('the message of a refused change says what is wrong', async () => {
  const { send } = await startNode([`--proxy.auth.hmac-secret-key=${key.verifier}`])
  const putRule = async (body) => send('write', `PUT /api/v1/access/rules/${body.endpoint}`, body)
  await putRule({ endpoint: 'closed', allow: [] })
  await putRule({ endpoint: 'claims', allow: ['token'], claims: { groups: ['ops'] } })
  for (const [[requestLine, body], message] of EXPLAINED_ERRORS) {
    const response = await send('write', requestLine.replace(' ', ' /api/v1'), body)
    expect(await response.json()).toMatchObject({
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
