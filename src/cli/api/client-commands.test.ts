import { expect, test } from 'vitest'
import { ClientCommands, pickLocalPort } from './client-commands.ts'

const PORT = { port: 8000, tls: false, needs_token: false }

/** The commands for ports with these properties. */
const commands = (proxy: object, upstream: object = {}) =>
  new ClientCommands(
    { proxy: { ...PORT, ...proxy }, upstream: { ...PORT, port: 8001, ...upstream } },
    'ops.example',
  )

const WILDCARD = { url: 'https://*.piko.example' }

test.each([
  ['shop', {}, "curl http://ops.example:8000 -H 'x-piko-endpoint: shop'"],
  ['shop', { tls: true }, "curl https://ops.example:8000 -H 'x-piko-endpoint: shop'"],
  ['shop', WILDCARD, 'curl https://shop.piko.example'],
  ["o'b $(x)", WILDCARD, String.raw`curl https://piko.example -H 'x-piko-endpoint: o'\''b $(x)'`],
  [
    'a',
    { needs_token: true },
    `curl http://ops.example:8000 -H 'x-piko-endpoint: a' -H "x-piko-authorization: Bearer $TOKEN"`,
  ],
])('ClientCommands: builds the curl command for %s with proxy port %j', (id, proxy, command) => {
  expect(commands(proxy).curlCommand({ id })).toBe(command)
})

test.each([
  [{ method: 'public' }, ''],
  [{ method: 'basic' }, ' -u USERNAME'],
  [{ method: 'oauth' }, ' -H "Authorization: Bearer $ACCESS_TOKEN"'],
  [{ method: 'public', needsCertificate: true }, ' --cert client.pem --key client.key'],
])('ClientCommands: curl sends the credentials for %j', (options, flags) => {
  const url = 'https://shop.example/api'
  const command = commands({ needs_token: true }).curlCommand({ id: 'a' }, { url, ...options })
  expect(command).toBe(`curl ${url}${flags}`)
})

test("ClientCommands: sends the endpoint and tenant headers for a tenant's endpoint", () => {
  expect(commands(WILDCARD).curlCommand({ id: 'shop', tenantId: 'acme' })).toBe(
    "curl https://piko.example -H 'x-piko-endpoint: shop' -H 'x-piko-tenant-id: acme'",
  )
})

test('ClientCommands: adds a token flag to the agent command if the upstream port requires one', () => {
  expect(commands({}, { needs_token: true }).agentCommand({ id: 'a' }, 3000)).toBe(
    'piko agent http a 3000 --connect.url http://ops.example:8001 --connect.token "$TOKEN"',
  )
})

test.each([
  [{ id: 'db' }, undefined, '5432 db --connect.url https://piko.example'],
  [
    { id: 'a; b', tenantId: 'acme' },
    '[fd00::7]:5432',
    "5432 'a; b' --target '[fd00::7]:5432' " +
      '--connect.url https://piko.example --connect.tenant-id acme',
  ],
  [
    { id: '--connect.url=http://a' },
    undefined,
    "--connect.url https://piko.example -- 5432 '--connect.url=http://a'",
  ],
])(
  'ClientCommands: builds the "piko forward" command for the endpoint %j and the target %s',
  (endpoint, target, rest) => {
    expect(commands(WILDCARD).forwardCommand(endpoint, 5432, target)).toBe(
      `piko forward tcp ${rest}`,
    )
  },
)

test('pickLocalPort: avoids privileged ports', () => {
  expect(['db:5432', '[fd00::7]:22'].map(pickLocalPort)).toEqual([5432, 10_022])
})
