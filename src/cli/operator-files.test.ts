import { execFileSync, spawn } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { sealBackup } from '#test/support/admin/backup-file.ts'
import { TestCa } from '#test/support/tls/certificates.ts'
import { agentConfig } from '#agent/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { findChangedSettings } from '#io/config/reload/changed-settings.ts'
import { readHeaderFile } from '#io/net/http/header-rules.ts'
import { buildTlsOptions } from '#server/state/database/connect.ts'
import { serverConfig } from '#server/settings.ts'
import { deserializeSettings, serializeSettings } from '#io/workers/serialize-settings.ts'
import { run } from './run.ts'

/** Real-world files and variables: each is either read as intended or clearly rejected. */

const folder = mkdtempSync(join(tmpdir(), 'piko-operator-'))
afterAll(() => rmSync(folder, { recursive: true }))

function file(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

const LONG = 'hunter2-and-twenty-five-bytes-more'
const WEBHOOK_SECRET = `whsec_${'a'.repeat(32)}`
const ENV = { SET: LONG, EMPTY: '', CR: '\r', LINE: `${LONG}\n`, BOM: `\ufeff${LONG}` }

/** Only on Linux does a specific address conflict with the wildcard address on the same port. */
const CONFLICTING_HOST = process.platform === 'linux' ? '127.0.0.1' : ''

async function piko(...argv: readonly string[]) {
  const output = { code: 0, stdout: '', stderr: '' }
  output.code = await run(argv, {
    env: ENV,
    print: (text) => void (output.stdout += text),
    warn: (text) => void (output.stderr += text),
  })
  return output
}

async function check(yaml: string | Buffer, ...flags: readonly string[]) {
  const kind = /listeners/.test(yaml.toString().replaceAll('\0', '')) ? 'agent' : 'server'
  return piko('config', 'check', kind, file('piko.yaml', yaml), '--config.expand-env', ...flags)
}

async function expectRefusal(yaml: string, said: string): Promise<void> {
  const { code, stderr } = await check(yaml)
  expect(stderr).toContain(said)
  expect(stderr).not.toContain('hunter2')
  expect(code).toBe(2)
}

const auth = (line: string) => `proxy:\n  auth:\n    ${line}\n`
const hmac = (value: string) => auth(`hmac_secret_key: ${value}`)
const listener = (line = '') => `listeners:\n  - endpoint_id: a\n    addr: 3000\n    ${line}\n`
const connect = (line: string) => `${listener()}connect:\n  ${line}\n`

test.each([
  [hmac('${KEY}'), 'hmac secret key is empty, because the variable KEY'],
  [hmac('$EMPTY'), 'the variable EMPTY'],
  [hmac('${KEY:-}'), 'the variable KEY'],
  [hmac('${KEY:-$EMPTY}'), 'the variable KEY'],
  [hmac('${CR}'), 'the variable CR'],
  [hmac('hunter2-${KEY}'), 'is incomplete, because the variable KEY'],
  [hmac(''), 'is empty: give a value'],
  [hmac('|'), 'is empty: give a value'],
  [hmac('#hunter2'), 'begins with # must be written in quotes'],
  [hmac('&hunter2'), 'begins with & must be written in quotes'],
  [auth('hmac_secret_key_file: ${KEY}'), 'the variable KEY'],
  [auth('rsa_public_key_file:'), 'is empty: give a value'],
  [auth('jwks: { endpoint: $KEY }'), 'the variable KEY'],
  [`${hmac('$SET')}    audience: $AUDIENCE`, 'the variable AUDIENCE'],
  ['proxy: { tls: { client_cas: $CAS } }', 'the variable CAS'],
  ['cluster: { secret: $KEY }', 'the variable KEY'],
  ['cluster:\n  previous_secrets:\n    - #hunter2\n', 'begins with #'],
  [connect('token: ${TOKEN}'), 'the variable TOKEN'],
  [listener('request_headers: { set: { Authorization: Bearer $KEY } }'), 'the variable KEY'],
])('a secret that resolves to an empty value is rejected: %j', expectRefusal)

test.each([hmac('${KEY:}'), hmac('${KEY:-${EMPTY:}}'), hmac('""'), 'proxy:\n  timeout: $UNSET\n'])(
  'an empty value is accepted if written as "" or as an empty variable default, or if ' +
    'the setting is a timeout: %j',
  async (yaml) => {
    expect(await check(yaml)).toMatchObject({ code: 0, stderr: '' })
  },
)

test.each([
  'proxy.auth.hmac-secret-key',
  'upstream.auth.rsa-public-key-file',
  'admin.auth.jwks.endpoint',
  'admin.tls.client-cas',
  'cluster.secret',
  'config.path',
])('an empty --%s is rejected', async (flag) => {
  const { code, stderr } = await piko('server', `--${flag}`, '', '--workers=none')
  expect(stderr).toContain(`--${flag} is empty; provide a value`)
  expect(code).toBe(2)
})

test.each([
  [hmac('*hunter2'), 'hmac_secret_key: this secret contains YAML special characters'],
  [hmac('!hunter2'), 'hmac_secret_key: this secret contains YAML special characters'],
  [hmac('|hunter2'), 'hmac_secret_key: this secret contains YAML special characters'],
  [hmac('\n      *hunter2'), 'hmac_secret_key: this secret contains YAML special characters'],
  [connect('proxy_url: http://me:a/hunter2@proxy'), 'write / as %2F'],
  [connect('proxy_url: me:hunter2@proxy:3128'), 'proxy url is not a URL'],
  [connect('proxy_url: "socks5://me:a hunter2@proxy"'), 'unsupported scheme'],
  [connect('token_file: eyJhunter2.eyJhunter2.hunter2'), 'not its content'],
  [connect('tls: { key: "-----BEGIN PRIVATE KEY-----\\nhunter2" }'), 'not its content'],
  [
    'webhooks: [{ url: "https://host/?key=hunter2" }]',
    'webhook: https://host/?***: "secret" is required',
  ],
])('errors do not reveal secrets: %j', expectRefusal)

test.each([
  [hmac('$LINE'), 'ends with a line break', `${LONG}\n`],
  [hmac('$BOM'), 'begins with a byte order mark', `\ufeff${LONG}`],
  [hmac(`“${LONG}”`), 'is wrapped in quotes', `“${LONG}”`],
  [hmac(`${LONG}\u00a0`), 'ends with whitespace', `${LONG}\u00a0`],
  [auth(`hmac_secret_key_file: ${file('blank', `\ufeff${LONG} \r\n`)}`), 'whitespace', `${LONG} `],
  [auth(`hmac_secret_key_file: ${file('lines', `\n${LONG}\nb\n`)}`), 'whitespace', `\n${LONG}\nb`],
])(
  'a shared secret with stray whitespace, quotes or a BOM is used unchanged, with a warning: %j',
  async (yaml, said, bytes) => {
    const { code, stderr } = await check(yaml)
    expect(stderr).toContain(said)
    expect(stderr).not.toContain('hunter2')
    expect(code).toBe(0)
    const sources = { file: file('piko.yaml', yaml), env: ENV, expandEnv: true }
    expect(loadConfig(serverConfig, sources).proxy.auth.hmacSecretKey.reveal()).toBe(bytes)
  },
)

test.each([
  '\ufeffa.b.c\r\n',
  '\n\n a.b.c \n\n',
  '"a.b.c"',
  '“a.b.c”',
  'Bearer a.b.c',
  '"Authorization: bearer a.b.c"',
])(
  'the token %j is normalized to a.b.c when read from a variable or a file, or passed to a worker',
  (text) => {
    const config = file('piko.yaml', listener())
    const { connect: direct } = loadConfig(agentConfig, { file: config, env: { PIKO_TOKEN: text } })
    const argv = ['--connect.token-file', file('token', text)]
    const { connect: filed } = loadConfig(agentConfig, { file: config, argv })
    const tokens = [direct, filed, deserializeSettings(serializeSettings(filed))]
    expect(tokens.map(({ token }) => token.reveal())).toEqual(['a.b.c', 'a.b.c', 'a.b.c'])
  },
)

const publicPem = () =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({
    type: 'spki',
    format: 'pem',
  })

test.each([
  ['cluster.secret', [LONG, `${LONG}2`], ['cluster.secret']],
  ['tracing.headers', ['a=1', 'a=2'], ['tracing.headers']],
  ['proxy.auth.hmac-secret-key', [LONG, `${LONG}2`], []],
  ['proxy.auth.ecdsa-public-key', [publicPem(), publicPem()], []],
  ['state-url', ['postgres://db/a', 'postgres://db/b'], []],
])(
  'changing the file for %s counts as a configuration change, unless the node ' +
    'rereads that file itself',
  (flag, contents, changed) => {
    const [before, after] = contents.map((content) =>
      loadConfig(serverConfig, { argv: [`--${flag}-file`, file('changing', content)] }),
    )
    const found = findChangedSettings(serverConfig, before, after)
    expect(found.map(({ path }) => path.join('.'))).toEqual(changed)
  },
)

test('changing the password in a URL counts as a configuration change', () => {
  const [before, after] = ['a', 'b'].map((password) => {
    const yaml = connect(`proxy_url: http://me:${password}@proxy`)
    return loadConfig(agentConfig, { file: file('piko.yaml', yaml) })
  })
  expect(findChangedSettings(agentConfig, before, after)).toHaveLength(1)
})

const pair = new TestCa().issue()
const TLS = `cert: ${pair.cert}, key: ${pair.key}`
const cutOff = file('cut.pem', readFileSync(pair.cert, 'utf8').slice(0, 300))
const TENANT = 'upstream: { tenants: [{ id: a, auth: { rsa_public_key_file: /no/a } }] }'
const limited = (path: string) => `${listener()}allow_limit_file: ${path}\n`
const SHORT_KEY_SET = file('short.json', '{"keys": [{"kty": "oct", "k": "c2hvcnQ"}]}')
const LATIN1_CA = file(
  'latin1.pem',
  Buffer.from(`# \u00e9\n${readFileSync(pair.cert, 'utf8')}`, 'latin1'),
)
const ISSUER = 'issuer: "https://a", audience: a, mappings: [{ claims: { sub: a }, listen: [a] }]'
file('agent.key', 'not a key')

test.each([
  [limited('/no/a'), 'allow limit file /no/a cannot be read: no such file'],
  [limited(folder), 'it is a directory'],
  [limited(file('unclosed.yaml', 'listeners: [')), 'is not valid YAML'],
  [limited(file('typo.yaml', 'listners: []')), 'must have a "listeners" list'],
  [`${listener()}state_dir: ${folder}`, 'agent.key cannot be read as a private key'],
  [auth(`{ min_key_bytes: 32, jwks: { endpoint: "file://${SHORT_KEY_SET}" } }`), 'every key in'],
  [auth(`issuers: [{ ${ISSUER}, root_cas: ${LATIN1_CA} }]`), 'is not UTF-8 text'],
  ['proxy: { tls: { cert: /no/a, key: /no/b } }', 'proxy: tls: cert /no/a does not exist'],
  [`admin: { tls: { ${TLS}, client_cas: ${cutOff} } }`, 'truncated'],
  [`proxy: { tls: { ${TLS}, certs: [{ cert: ${cutOff}, key: /no/b }] } }`, 'truncated'],
  ['admin: { tls: { client: { root_cas: /no/a } } }', 'root cas /no/a does not exist'],
  [auth('jwks: { endpoint: "file:///no/a" }'), 'no such file'],
  [auth('jwks: { endpoint: "file:///dev/zero" }'), 'is larger than 1 MiB'],
  [auth(`jwks: { endpoint: "file://${cutOff}" }`), 'the document is not JSON'],
  [auth('hmac_secret_key_file: /dev/zero'), 'is larger than 1 MiB'],
  [auth(`hmac_secret_key_file: ${pair.cert}`), 'is a public key'],
  [auth(`rsa_public_key_file: ${file('der', Buffer.of(0x30, 0x82, 1, 2))}`), 'is binary (DER'],
  [TENANT, 'no such file'],
  ['webhooks: [{ url: "https://host", secret_file: /no/a }]', 'no such file'],
  ['acme: { dns: { hook: /no/a } }', 'the hook /no/a does not exist'],
  [`acme: { dns: { hook: ${cutOff} } }`, 'is not executable'],
  ['acme: { dns: { hook: / } }', 'is not a file'],
  [`state_dir: ${cutOff}`, 'is not a directory'],
  [listener('tls: { root_cas: /no/a }'), 'listener: a: tls: root cas /no/a does not exist'],
  [listener('request_headers: { set_from_file: { A: /no/a } }'), '/no/a cannot be read'],
  [connect(`tls: { cert: ${pair.cert}, key: ${pair.cert} }`), 'is not a PEM private key'],
])(
  'config check opens the files referenced by %j, unless --skip-files is set',
  async (yaml, said) => {
    await expectRefusal(yaml, said)
    expect(await check(yaml, '--skip-files')).toMatchObject({ code: 0, stderr: '' })
  },
)

test('config check warns about the invalid entries of a limit file, after expanding variables', async () => {
  const path = file('limit.yaml', 'listeners: [{ endpoint_id: $SET, allow: [a:1, typo] }]')
  const { code, stderr } = await check(limited(path))
  expect(code).toBe(0)
  expect(stderr.match(/\S+ permits nothing/g)).toEqual(['"typo" permits nothing'])
})

test('config check reads a configuration from a pipe and detects which program it is for', async () => {
  const pipe = join(folder, 'pipe')
  execFileSync('mkfifo', [pipe])
  spawn('cp', [file('piped.yaml', listener()), pipe])
  expect((await piko('config', 'check', pipe)).stdout).toContain('# piko agent start')
})

test.each([
  [listener().replace('3000', '[::1]:3000'), 'addr: YAML reads [ as a list'],
  ['proxy: { bind_addr: [::]:8000 }', 'write the address in quotes: "[::]:8000"'],
  ['cluster:\n  join:\n    - [fd00::1]:8003\n', 'join: YAML reads [ as a list'],
  [listener('hosts: [*.example.com]'), 'hosts: YAML reads * as an alias'],
  [listener('hosts:\n      - *.example.com'), 'in quotes: "*.example.com"'],
  [listener('hosts: [*]'), 'write it in quotes: "*"'],
  [listener().replace('3000', 'localhost'), 'missing port (for example, localhost:3000)'],
  [listener().replace('3000', 'unix:app.sock'), 'socket path must be absolute'],
  [listener().replace('3000', '10.0.0.7'), 'for example, 10.0.0.7:3000'],
  ['proxy:\n\u00a0\u00a0timeout: 1s\n', ':2:1: found a no-break space (U+00A0); replace it'],
  ['proxy:\n  timeout:\u00a01s\n', ':2:11: found a no-break space'],
  ['cluster:\n  join:\n    -\u202fa\n', ':3:6: found a no-break space (U+202F)'],
  ['cluster:\n  node_id: a\u200b\n', 'node id begins or ends with an unusual space (U+200B)'],
  ['cluster:\n  node_id: “a”\n', 'node id is in typographic quotes'],
  ['```yaml\nworkers: 1\n```\n', 'Markdown code fences (```); delete those lines'],
  ['cluster: { join: ["http://a:8003"] }', 'join addresses must not be URLs'],
  ['cluster: { join: ["a:8003 b:8003"] }', 'an invalid address'],
  [
    `admin: { bind_addr: "${CONFLICTING_HOST}:8000" }`,
    'proxy and admin cannot both listen on port 8000',
  ],
  [listener().replace(': a', ': a${CR}'), 'endpoint id has control characters'],
  [listener().replace(': a', `: ${'e'.repeat(256)}`), 'longer than 255 bytes'],
  [connect('tenant_id: acme').replace(': a', `: ${'e'.repeat(251)}`), 'longer than 250 bytes'],
])('a configuration error states the cause and the fix: %j', expectRefusal)

test('unusual whitespace and quote characters are preserved in quoted and block YAML scalars', async () => {
  const yaml = 'cluster:\n  node_id: "“a”\u00a0"\n  node_id_prefix: |-\n    \u00a0b # \u00a0\n'
  expect(await check(yaml)).toMatchObject({ code: 0 })
})

const SAVED: readonly (readonly [string, (yaml: string) => string | Buffer])[] = [
  ['a byte order mark', (yaml) => `\ufeff${yaml}`],
  ['CRLF', (yaml) => yaml.replaceAll('\n', '\r\n')],
  ['CR', (yaml) => yaml.replaceAll('\n', '\r')],
  ['UTF-16LE', (yaml) => Buffer.from(`\ufeff${yaml}`, 'utf16le')],
  ['UTF-16BE', (yaml) => Buffer.from(`\ufeff${yaml}`, 'utf16le').swap16()],
  ['trailing whitespace', (yaml) => yaml.replaceAll('\n', ' \t\n')],
]

test.each(SAVED)(
  'a config file saved with %s parses the same as the plain UTF-8 original',
  async (_name, saved) => {
    for (const yaml of [`# Zürich\n${hmac('$SET')}  timeout: 5s\n`, connect('name: "Zürich"')]) {
      const clean = await check(yaml)
      expect(clean.code).toBe(0)
      expect(await check(saved(yaml))).toEqual(clean)
    }
  },
)

test('a YAML alias resolves to the most recent anchor of that name, including inside a merge', () => {
  const yaml = `listeners:
  - &first { endpoint_id: &id a, addr: 1, hosts: [*id] }
  - { endpoint_id: &id b, addr: 2 }
  - { <<: *first, endpoint_id: *id }
`.replace(/&id (\w)/g, '&id $1.example.com')
  const { listeners } = loadConfig(agentConfig, { file: file('piko.yaml', yaml) })
  expect(listeners[2]).toMatchObject({ endpointId: 'b.example.com', hosts: ['a.example.com'] })
})

test.each([
  ['proxy:\n  access_log: %', 'true', ['True', 'TRUE', 'yes', 'On', '${UNSET:-True}']],
  [listener('access_log: %'), 'false', ['False', 'NO', 'off', '0', '${UNSET:-false}']],
  ['proxy: { tls: { passthrough: % } }', 'off', ['Off', 'False', 'no']],
  [listener('affinity: %'), 'cookie:Id', ['Cookie:Id']],
  ['proxy: { affinity: [{ endpoint: a, mode: % }] }', 'mcp', ['MCP']],
  ['workers: %', 'auto', ['Auto', 'AUTO']],
  ['webhooks: [{ url: "https://host", secret: "%" }]', WEBHOOK_SECRET, [` ${WEBHOOK_SECRET} `]],
  ['acme: { external_account: { key_id: a, hmac_key: "%" } }', 'YWJj', ['YWJj ', ' YWJj']],
])('in %j, %s may also be written as %j', async (yaml, plain, spellings) => {
  const expected = await check(yaml.replace('%', plain))
  expect(expected.code).toBe(0)
  for (const word of spellings) expect(await check(yaml.replace('%', word))).toEqual(expected)
})

test.each([
  [`${LONG} \r\n`, LONG, 'remove the whitespace or quotes'],
  [LONG, `${LONG} `, 'the backup was created with a trailing space'],
])(
  'the passphrase %j does not open a backup made with %j: %s',
  { tags: 'slow' },
  async (saved, used, cause) => {
    const backup = file('backup', await sealBackup([], used))
    const flag = `--passphrase-file=${file('passphrase', saved)}`
    const { code, stderr } = await piko('backup', 'restore', backup, flag)
    expect(stderr).toContain(`the passphrase is wrong: ${cause}`)
    expect(stderr).not.toContain('hunter2')
    expect(code).toBe(1)
  },
)

test.each([
  [`${LONG} \n`, 'begins or ends with whitespace'],
  [`"${LONG}"`, 'is wrapped in quotes'],
  [`${LONG}\u200b`, 'zero-width space'],
  [`# secret\n${LONG}`, 'has multiple lines'],
])('commands warn about the secret file %j', async (content, warning) => {
  const path = file('secret', content)
  for (const { stderr } of [
    await piko('token', 'create', '--key-file', path, '--listen', 'shop'),
    // The target exists, so the export stops before it connects.
    await piko('backup', 'create', path, '--passphrase-file', path),
    await check(`admin: { login: { client_secret_file: ${path} } }`),
  ]) {
    expect(stderr).toContain(warning)
    expect(stderr).not.toContain('hunter2')
  }
})

test.each(SAVED)('header files and database CA files may be saved with %s', (_name, saved) => {
  const path = file('value', saved('value\n'))
  expect(readHeaderFile(path)).toEqual({ value: 'value' })
  expect(buildTlsOptions({ sslrootcert: path }).ca.trimEnd()).toBe('value')
})
