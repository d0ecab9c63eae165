import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { freeAddress, startNodeProcess } from '../../support/piko/cluster.ts'
import { startServer, type RunningServer } from '../../support/piko/piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { formatHostPort } from '#std/host-port.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** Runs `piko server doctor`; resolves with the exit code, and the checks that are not ok. */
async function findings(
  { addresses }: { readonly addresses: { readonly admin: { readonly port: number } } },
  flags: readonly string[] = [],
): Promise<{ code: number; stdout: string; found: { status: string }[] }> {
  const url = `http://127.0.0.1:${addresses.admin.port}`
  const argv = ['server', 'doctor', '--server.url', url, '--output', 'json', ...flags]
  const { code, stdout } = await runPiko(argv)
  const { checks } = JSON.parse(stdout) as { checks: { status: string }[] }
  return { code, stdout, found: checks.filter(({ status }) => status !== 'ok') }
}

const CONFINED = ['--proxy.forwarded=strict', '--proxy.confine-host=true']

/** A node with lasting storage. */
async function startLasting(flags: readonly string[]): Promise<RunningServer> {
  return startServer([...flags, '--state-dir', makeStateDir()])
}

/** Two such nodes; resolves with the first when it knows the second. */
async function startPair(flags: readonly string[]): Promise<RunningServer> {
  const n1 = await startLasting([...flags, '--cluster.node-id', 'n1'])
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  await startLasting([...flags, '--cluster.node-id', 'n2', join])
  await n1.log.entry('node advertised an address', (fields) => fields['node-id'] === 'n2')
  return n1
}

test('piko server doctor warns about a node without persistent storage', async () => {
  const { code, found } = await findings(await startServer(['--cluster.node-id', 'n1']))
  const detail = expect.stringMatching(/^n1: no state_dir/)
  expect(found).toEqual([expect.objectContaining({ check: 'storage', status: 'warning', detail })])
  expect(code).toBe(0)
})

test('piko server doctor reports nothing for a healthy cluster', async () => {
  const secret = ['--cluster.secret', 's'.repeat(32)]
  const n1 = await startPair(secret)
  const { code, found, stdout } = await findings(n1)
  expect([code, found]).toEqual([0, []])
  expect(stdout).toContain('n2 responds')
})

test.each([
  {
    fault: 'an exposed port without auth',
    flags: ['--proxy.bind-addr', '0.0.0.0:0'],
    found: { check: 'ports', status: 'warning', detail: /the proxy port is open.*set proxy\.auth/ },
  },
  {
    fault: 'a missing cluster secret',
    flags: ['--cluster.gossip.bind-addr', '0.0.0.0:0'],
    found: { check: 'secret', status: 'warning', detail: /set cluster\.secret/ },
  },
  {
    fault: 'tokens over plain HTTP',
    flags: [
      '--proxy.bind-addr',
      '0.0.0.0:0',
      '--proxy.auth.hmac-secret-key',
      'k'.repeat(32),
      ...CONFINED,
    ],
    found: { check: 'tokens', status: 'warning', detail: /proxy port accepts tokens over plain/ },
  },
  {
    fault: 'identity headers that pass through a trusted proxy',
    flags: ['--proxy.trusted-proxies', '10.0.0.0/24'],
    found: { check: 'headers', status: 'warning', detail: /X-Forwarded-User/ },
  },
  {
    fault: 'virtual hosts that clients can choose',
    flags: ['--proxy.auth.hmac-secret-key', 'k'.repeat(32), '--proxy.confine-host=false'],
    found: { check: 'hosts', status: 'warning', detail: /can send any Host/ },
  },
  {
    fault: 'a short HMAC key',
    flags: ['--upstream.auth.hmac-secret-key', 'my-short-key'],
    found: { check: 'keys', status: 'error', detail: /upstream\.auth has only 12 bytes/ },
  },
])('piko server doctor detects $fault', async ({ flags, found: { detail, ...expected } }) => {
  const { code, found, stdout } = await findings(await startLasting(flags))
  expect(found).toEqual([
    expect.objectContaining({ ...expected, detail: expect.stringMatching(detail) }),
  ])
  expect(code).toBe(expected.status === 'error' ? 1 : 0)
  expect(stdout).not.toContain('my-short-key')
})

test('piko server doctor detects security gaps in access rules and tenants created through the API', async () => {
  const node = await startLasting([
    '--proxy.trusted-proxies=10.0.0.0/24',
    `--proxy.auth.hmac-secret-key=${'p'.repeat(32)}`,
  ])
  const api = new ApiClient(node)
  const rule = { endpoint: '*', allow: ['public'], networks: ['10.0.0.0/8'] }
  await api.get('putAccessRule', { params: { name: 'a' }, body: rule })
  const auth = { hmac_secret_key: 'k'.repeat(32) }
  await api.get('putTenant', { params: { id: 'acme' }, body: { auth } })
  const { code, found } = await findings(node)
  expect(found).toMatchObject([
    { check: 'rules', detail: expect.stringContaining('rule 1 (*) overlap proxy.trusted_proxies') },
    {
      check: 'rules',
      detail: expect.stringContaining('endpoints of acme are open to every valid token'),
    },
  ])
  expect(code).toBe(0)
})

test('piko server doctor detects expiring and expired certificates', async () => {
  const authority = new TestCa()
  for (const expired of [false, true]) {
    const { cert, key } = authority.issue({ expired, daysLeft: 2 })
    const node = await startLasting(['--proxy.tls.cert', cert, '--proxy.tls.key', key])
    const { code, found } = await findings(node)
    const detail = expect.stringMatching(expired ? /proxy port expired at 2020/ : /expires at 20/)
    const status = expired ? 'error' : 'warning'
    expect(found).toEqual([expect.objectContaining({ check: 'certificates', status, detail })])
    expect(code).toBe(Number(expired))
  }
})

test('piko server doctor detects a node that a peer cannot reach', async () => {
  const n1 = await startLasting(['--cluster.node-id', 'n1'])
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const victim = await startNodeProcess('victim', [join])
  await n1.log.entry('node advertised an address', (fields) => fields['node-id'] === 'victim')
  await victim.program.stop('SIGKILL')
  await n1.log.logged('node unreachable')
  const { code, found } = await findings(n1)
  const detail = expect.stringMatching(/^victim is not seen as active by n1$/)
  expect(found).toEqual([expect.objectContaining({ check: 'nodes', status: 'error', detail })])
  expect(code).toBe(1)
})

test('piko server doctor detects an advertised admin address that points at another node', async () => {
  const n1 = await startLasting(['--cluster.node-id', 'n1'])
  const { admin, gossip } = n1.addresses
  const flags = ['--cluster.node-id', 'n2', '--admin.advertise-addr', formatHostPort(admin)]
  await startLasting([...flags, '--cluster.join', formatHostPort(gossip)])
  await n1.log.logged('node advertised an address', 2)
  const { code, found } = await findings(n1)
  const detail = expect.stringMatching(/the admin address of n2, \S+, leads to another node: /)
  expect(found).toEqual([expect.objectContaining({ check: 'admin', status: 'error', detail })])
  expect(code).toBe(1)
})

test.each([
  ["the local node's own", async (own: string) => own, 'leads to another node'],
  ['closed', async () => formatHostPort(await freeAddress()), 'bad status: 502'],
])(
  "when a peer's loopback admin address is %s, --forward fails but doctor still gets its report",
  async (_, address, why) => {
    const secret = ['--cluster.secret', 's'.repeat(32)]
    const n1 = await startLasting([...secret, '--cluster.node-id', 'n1'])
    const own = formatHostPort(n1.addresses.admin)
    const flags = ['--cluster.node-id', 'n2', '--admin.advertise-addr', await address(own)]
    await startServer([...secret, ...flags, '--cluster.join', formatHostPort(n1.addresses.gossip)])
    await n1.log.logged('node advertised an address', 2)
    const status = ['status', 'cluster', 'node', 'local', `--server.url=http://${own}`]
    const { code, stderr } = await runPiko([...status, '--forward=n2'])
    expect([code, stderr]).toEqual([1, expect.stringContaining(why)])
    expect((await fetch(`http://${own}/ready?forward=n2`)).status).toBe(502)
    // Only n2 lacks a state_dir, so this is its own report.
    const detail = expect.stringMatching(/^n2: no state_dir/)
    expect((await findings(n1)).found).toEqual([expect.objectContaining({ detail })])
  },
)

test('piko server doctor skips the checks that the Go Piko does not support', async () => {
  const node = { id: 'n1', status: 'active' }
  const goNode = createServer(({ url }, response) => {
    const page = { '/status/cluster/nodes': [node], '/status/cluster/nodes/local': node }[url ?? '']
    response.writeHead(page === undefined ? 404 : 200).end(JSON.stringify(page))
  })
  await once(goNode.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void goNode.close())
  const { port } = goNode.address() as AddressInfo
  const { code, found } = await findings({ addresses: { admin: { port } } })
  expect(found.map(({ status }) => status)).toEqual(Array.from({ length: 14 }, () => 'skipped'))
  expect(code).toBe(0)
})

test('piko server doctor requires the admin token, and uses it for every node', async () => {
  const key = makeSigningKey('HS256')
  const n1 = await startPair(['--admin.auth.hmac-secret-key', key.verifier])
  const refused = await findings(n1)
  expect(refused.code).toBe(1)
  expect(refused.stdout).toContain('set PIKO_ADMIN_TOKEN')
  const token = await signToken(key, {})
  const accepted = await findings(n1, ['--token', token])
  expect([accepted.code, accepted.found]).toEqual([0, []])
})
