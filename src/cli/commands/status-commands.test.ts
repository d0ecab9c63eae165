import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { run } from '../run.ts'

/** An admin port that serves given pages by path and records the requests. */
async function adminPort(
  pages: Readonly<Record<string, unknown>>,
): Promise<{ url: string; asked: (string | undefined)[] }> {
  const asked: (string | undefined)[] = []
  const server = createServer((request, response) => {
    asked.push(request.url)
    const page = pages[(request.url ?? '').replace(/[?&]forward=\w+$/, '')]
    if (page === undefined) response.writeHead(404).end()
    else response.end(typeof page === 'string' ? page : JSON.stringify(page))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, asked }
}

async function piko(line: string, url?: string) {
  let stdout = ''
  let stderr = ''
  const argv = [...line.split(' '), ...(url === undefined ? [] : ['--server.url', url])]
  const code = await run(argv, {
    env: {},
    print: (text) => void (stdout += text),
    warn: (text) => void (stderr += text),
  })
  return { code, stdout, stderr }
}

test('status: reads the token from a flag or a file, and prints the reason if the server rejects the token', async () => {
  const server = createServer((request, response) => {
    const isIn = request.headers.authorization === 'Bearer s3cret'
    response.writeHead(isIn ? 200 : 401).end(isIn ? '{}' : '{"error":"invalid token"}')
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const folder = mkdtempSync(join(tmpdir(), 'piko-status-'))
  onTestFinished(() => {
    server.close()
    rmSync(folder, { recursive: true })
  })
  const file = join(folder, 'token')
  writeFileSync(file, 's3cret\n')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const line = 'status upstream endpoints'
  expect((await piko(`${line} --token s3cret`, url)).code).toBe(0)
  expect((await piko(`${line} --token-file ${file}`, url)).code).toBe(0)
  await expect(piko(`${line} --token other`, url)).resolves.toMatchObject({
    code: 1,
    stderr: expect.stringContaining('bad status: 401 (invalid token)') as string,
  })
})

const node = (id: string, status: string, endpoints: number) => ({
  id,
  status,
  proxy_addr: `192.0.2.${id.slice(1)}:8000`,
  admin_addr: `192.0.2.${id.slice(1)}:8002`,
  endpoints,
  upstreams: endpoints * 2,
})

const NODES = { '/status/cluster/nodes': [node('n2', 'active', 1), node('n1', 'unreachable', 0)] }

test.each(['status cluster nodes', 'server status cluster nodes'])(
  '%s lists the nodes as YAML, sorted by id',
  async (line) => {
    const { url } = await adminPort(NODES)
    expect(await piko(line, url)).toEqual({
      code: 0,
      stderr: '',
      stdout: [
        'nodes:',
        '- id: n1',
        '  status: unreachable',
        '  proxy_addr: 192.0.2.1:8000',
        '  admin_addr: 192.0.2.1:8002',
        '  endpoints: 0',
        '  upstreams: 0',
        '- id: n2',
        '  status: active',
        '  proxy_addr: 192.0.2.2:8000',
        '  admin_addr: 192.0.2.2:8002',
        '  endpoints: 1',
        '  upstreams: 2',
        '',
      ].join('\n'),
    })
  },
)

test('status: --status filters nodes', async () => {
  const { url } = await adminPort(NODES)
  const { stdout } = await piko('status cluster nodes --status active --output json', url)
  expect(JSON.parse(stdout)).toEqual({ nodes: [node('n2', 'active', 1)] })
})

test('status: --output table aligns the columns', async () => {
  const { url } = await adminPort(NODES)
  expect((await piko('status cluster nodes --output table', url)).stdout).toBe(
    [
      'ID   STATUS        PROXY            ADMIN            ENDPOINTS   UPSTREAMS',
      'n1   unreachable   192.0.2.1:8000   192.0.2.1:8002           0           0',
      'n2   active        192.0.2.2:8000   192.0.2.2:8002           1           2',
      '',
    ].join('\n'),
  )
})

test('"status cluster node" shows the endpoints of a node', async () => {
  const detail = { ...node('n1', 'active', 0), endpoints: { wiki: 1, shop: 2 } }
  const { url } = await adminPort({ '/status/cluster/nodes/local': detail })
  expect((await piko('status cluster node local --output table', url)).stdout).toBe(
    'ENDPOINT   UPSTREAMS\nshop               2\nwiki               1\n',
  )
})

const NO_EXPIRY = '0001-01-01T00:00:00Z'
const GOSSIP_N1 = {
  id: 'n1',
  addr: '192.0.2.1:8003',
  version: 4,
  left: false,
  unreachable: false,
  expiry: NO_EXPIRY,
}
const GOSSIP_N2 = {
  ...GOSSIP_N1,
  id: 'n2',
  addr: '192.0.2.2:8003',
  version: 83,
  unreachable: true,
  expiry: '2026-11-30T22:45:59.12088834Z',
}
const ENTRIES = [
  { key: 'proxy_addr', value: '192.0.2.1:8000', version: 1, internal: false, deleted: false },
  { key: 'endpoint:shop', value: '2', version: 4, internal: false, deleted: false },
]

/** What `piko server status` of Piko v0.9.0 (Go) prints. */
test('"gossip nodes" prints the same output as Go Piko, including the expiry', async () => {
  const { url } = await adminPort({ '/status/gossip/nodes': [GOSSIP_N2, GOSSIP_N1] })
  expect((await piko('status gossip nodes', url)).stdout).toBe(
    `nodes:
- id: n1
  addr: 192.0.2.1:8003
  version: 4
  left: false
  unreachable: false
  expiry: 0001-01-01T00:00:00Z
- id: n2
  addr: 192.0.2.2:8003
  version: 83
  left: false
  unreachable: true
  expiry: 2026-11-30T22:45:59.12088834Z

`,
  )
  const { stdout } = await piko('status gossip nodes --output json', url)
  expect(JSON.parse(stdout)).toEqual({ nodes: [GOSSIP_N1, GOSSIP_N2] })
  expect((await piko('status gossip nodes --output table', url)).stdout).toBe(
    [
      'ID   ADDRESS          VERSION   UNREACHABLE   LEFT    EXPIRY',
      'n1   192.0.2.1:8003         4   false         false   -',
      'n2   192.0.2.2:8003        83   true          false   2026-11-30T22:45:59.12088834Z',
      '',
    ].join('\n'),
  )
})

test('"gossip node" prints the same output as Go Piko', async () => {
  const { url } = await adminPort({
    '/status/gossip/nodes/n1': { ...GOSSIP_N1, Entries: ENTRIES },
  })
  expect((await piko('status gossip node n1', url)).stdout).toBe(
    `nodemetadata:
  id: n1
  addr: 192.0.2.1:8003
  version: 4
  left: false
  unreachable: false
  expiry: 0001-01-01T00:00:00Z
entries:
- key: proxy_addr
  value: 192.0.2.1:8000
  version: 1
  internal: false
  deleted: false
- key: endpoint:shop
  value: "2"
  version: 4
  internal: false
  deleted: false

`,
  )
  expect((await piko('status gossip node n1 --output table', url)).stdout).toBe(
    [
      'KEY             VALUE            VERSION   DELETED',
      'proxy_addr      192.0.2.1:8000         1   false',
      'endpoint:shop   2                      4   false',
      '',
    ].join('\n'),
  )
})

test('"gossip nodes" shows no expiry or internal entries if the node reports none', async () => {
  const { expiry: _expiry, ...about } = GOSSIP_N1
  const entry = { key: 'proxy_addr', value: '192.0.2.1:8000', version: 1, deleted: false }
  const { url } = await adminPort({
    '/status/gossip/nodes': [about],
    '/status/gossip/nodes/n1': { ...about, Entries: [entry] },
    '/status/gossip/nodes/n3': { ...about, id: 'n3', Entries: null },
  })
  expect((await piko('status gossip nodes', url)).stdout).toBe(
    'nodes:\n- id: n1\n  addr: 192.0.2.1:8003\n  version: 4\n  left: false\n' +
      '  unreachable: false\n\n',
  )
  expect((await piko('status gossip node n1', url)).stdout).toMatch(
    /unreachable: false\nentries:\n- key: proxy_addr\n {2}value: .*\n {2}version: 1\n {2}deleted: /,
  )
  expect((await piko('status gossip node n3', url)).stdout).toMatch(/\nentries: \[\]\n\n$/)
  expect((await piko('status gossip nodes --output table', url)).stdout).toMatch(/false {3}-\n$/)
})

test('gossip nodes: an expiry that is not a timestamp is printed as a quoted string', async () => {
  const about = { ...GOSSIP_N1, expiry: '2026\n- id: n9' }
  const { url } = await adminPort({ '/status/gossip/nodes': [about] })
  const { stdout } = await piko('status gossip nodes', url)
  expect(stdout).not.toMatch(/^- id: n9/m)
})

test.each([
  [{ shop: 2 }, 'shop: 2\n'],
  [{}, '{}\n'],
  // Sorted; names that YAML 1.1 parsers would read as another type are quoted.
  [
    { wiki: 1, 'Wiki.1': 1, no: 1, 'a:b': 1, '123': 1, '10:20': 1, '~': 1, '2020-01-02': 1 },
    '"10:20": 1\n"123": 1\n"2020-01-02": 1\nWiki.1: 1\na:b: 1\n"no": 1\nwiki: 1\n"~": 1\n',
  ],
])('"upstream endpoints" prints %j the same way as Go Piko', async (endpoints, printed) => {
  const { url } = await adminPort({ '/status/upstream/endpoints': endpoints })
  expect((await piko('status upstream endpoints', url)).stdout).toBe(printed)
  const { stdout } = await piko('status upstream endpoints --output json', url)
  expect(JSON.parse(stdout)).toEqual(endpoints)
})

test('"upstream endpoints" shows upstream counts for endpoints with unusual names', async () => {
  const { url } = await adminPort({
    '/status/upstream/endpoints': '{"shop":2,"__proto__":1}',
  })
  expect((await piko('status upstream endpoints', url)).stdout).toBe('__proto__: 1\nshop: 2\n')
  const { stdout } = await piko('status upstream endpoints --output json', url)
  expect(stdout).toBe('{\n  "__proto__": 1,\n  "shop": 2\n}\n')
})

test('"cluster node" prints an empty map for a node without endpoints', async () => {
  const { url } = await adminPort({
    '/status/cluster/nodes/n1': { ...node('n1', 'active', 0), endpoints: null },
  })
  expect((await piko('status cluster node n1', url)).stdout).toMatch(/\nendpoints: \{\}\n/)
})

test.each(['status proxy endpoints', 'server status proxy endpoints'])(
  '%s prints the upstream addresses under each endpoint',
  async (line) => {
    const { url } = await adminPort({
      '/status/upstream/endpoints?verbose': {
        wiki: [{ remote_addr: '172.18.0.8:40002' }, { remote_addr: '[2001:db8::7]:40003' }],
        'my-endpoint': [{ remote_addr: '172.18.0.7:39084' }],
      },
    })
    expect((await piko(line, url)).stdout).toBe(
      `endpoints:
  my-endpoint:
  - 172.18.0.7:39084
  wiki:
  - 172.18.0.8:40002
  - "[2001:db8::7]:40003"
`,
    )
  },
)

test('"proxy endpoints --verbose" prints all details of each upstream', async () => {
  const upstreams = { wiki: [{ remote_addr: '172.18.0.8:40002' }] }
  const { url } = await adminPort({ '/status/upstream/endpoints?verbose': upstreams })
  const { stdout } = await piko('status proxy endpoints --verbose --output json', url)
  expect(JSON.parse(stdout)).toEqual({ endpoints: upstreams })
})

test('"proxy endpoints" prints an empty map for a node without upstreams', async () => {
  const { url } = await adminPort({ '/status/upstream/endpoints?verbose': {} })
  expect((await piko('status proxy endpoints', url)).stdout).toBe('endpoints: {}\n')
})

test.each([
  ['status proxy endpoints', 'proxy endpoints'],
  ['status upstream endpoints --verbose', 'upstream endpoints'],
])('%s suggests an alternative if the node reports only upstream counts', async (line, what) => {
  const { url } = await adminPort({ '/status/upstream/endpoints?verbose': { shop: 2 } })
  expect(await piko(line, url)).toEqual({
    code: 1,
    stdout: '',
    stderr:
      `piko: failed to get ${what}: request: this node does not report upstream ` +
      'addresses; run piko status upstream endpoints to see upstream counts\n',
  })
})

test('"upstream endpoints --verbose" shows each upstream\'s share of the requests', async () => {
  const { url } = await adminPort({
    '/status/upstream/endpoints?verbose': {
      shop: [{ remote_addr: '192.0.2.7:50000', affinity: 'mcp', share: 0.125 }],
      // As reported by an older node.
      wiki: [{ remote_addr: '192.0.2.7:50001' }],
    },
  })
  const { stdout } = await piko('status upstream endpoints --verbose --output table', url)
  expect(stdout).toBe(
    `ENDPOINT   UPSTREAM          AFFINITY   SHARE
shop       192.0.2.7:50000   mcp        12.5 %
wiki       192.0.2.7:50001   -          -
`,
  )
})

test('status: --forward selects the node that responds', async () => {
  const { url, asked } = await adminPort(NODES)
  expect(await piko('status cluster nodes --forward n2', url)).toMatchObject({ code: 0 })
  expect(asked).toEqual(['/status/cluster/nodes?forward=n2'])
})

test('status: a node id is percent-encoded in the path', async () => {
  const { url, asked } = await adminPort({})
  await piko('status gossip node a/b?c', url)
  expect(asked).toEqual(['/status/gossip/nodes/a%2Fb%3Fc'])
})

test.each([
  ['status cluster nodes', 'failed to get cluster nodes: request: bad status: 404'],
  ['status gossip nodes', 'failed to get gossip nodes: request: bad status: 404'],
  [
    'status cluster node n9',
    'failed to get cluster node: request: bad status: 404 (unknown node "n9")',
  ],
  [
    'status cluster nodes --forward n9',
    'failed to get cluster nodes: request: bad status: 404 (cannot forward to unknown node "n9")',
  ],
])("%s fails and shows the server's error response", async (line, message) => {
  const { url } = await adminPort({})
  expect(await piko(line, url)).toEqual({ code: 1, stdout: '', stderr: `piko: ${message}\n` })
})

test.each([
  ['{"error":"host \\"a.example\\" is unknown"}\n', ' (host "a.example" is unknown)'],
  ['{"error":"two\\u001blines"}', ' (twolines)'],
  [`{"error":"${'x'.repeat(1_001)}"}`, ''],
  ['{"error":7}', ''],
  ['null', ''],
  ['<html>', ''],
])('the reason in the error response %s is shown, if present', async (body, shown) => {
  const server = createServer((_, response) => void response.writeHead(403).end(body))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { stderr } = await piko('status cluster nodes', url)
  expect(stderr).toBe(`piko: failed to get cluster nodes: request: bad status: 403${shown}\n`)
})

test('status: a refused connection produces a helpful error', async () => {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  await new Promise<void>((resolve) => server.close(() => resolve()))
  const url = `http://127.0.0.1:${port}`
  const { code, stderr } = await piko('status cluster nodes', url)
  expect(code).toBe(1)
  expect(stderr).toBe(
    `piko: failed to get cluster nodes: request: connection refused at ${url}; ` +
      'check that the node is running and that --server.url points to its admin port\n',
  )
})

test('status: a non-JSON response is reported as not coming from an admin port', async () => {
  const { url } = await adminPort({ '/status/cluster/nodes': '<html>' })
  const { code, stderr } = await piko('status cluster nodes', url)
  expect(code).toBe(1)
  expect(stderr).toContain(`${url} is not an admin port: the response is not JSON`)
})

test.each([
  ['status --help-all', 'status cluster nodes '],
  ['server status', 'server status cluster nodes '],
  ['status cluster', 'status cluster node '],
])('piko %s lists its subcommands under the same prefix', async (line, row) => {
  expect((await piko(line)).stdout).toContain(`  ${row}`)
})

test.each([
  ['status cluster nods', 'unknown command "status cluster nods"; did you mean "piko node list"?'],
  ['status x', 'unknown command "status x"; see piko status --help'],
  [
    'status cluster node',
    '<id|local> is missing; usage: piko status cluster node <id|local> [flags]',
  ],
])('%s is rejected', async (line, message) => {
  const { code, stderr } = await piko(`${line} --output json`)
  expect(stderr).toContain(message)
  expect(code).toBe(2)
})
