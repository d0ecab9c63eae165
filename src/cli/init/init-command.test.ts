import { execFileSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parse } from 'yaml'
import { loadArguments, loadConfig } from '#io/config/read/load-config.ts'
import { exposureWarnings, findPlaintextTokenPorts } from '#server/node/port-exposure.ts'
import { serverConfig } from '#server/settings.ts'
import { VERSION } from '#std/version.ts'
import { addChartKeys } from '../../../test/support/piko/chart-keys.ts'
import { COMMANDS } from './init-command.ts'

const newDir = (name = 'piko') => join(mkdtempSync(join(tmpdir(), 'piko-init-')), name)

async function init(dir: string, flags: Record<string, string> = {}): Promise<string> {
  const all = { domain: 'Piko.example.com', email: 'ops@example.com', dir, ...flags }
  const argv = Object.entries(all)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `--${name}=${value}`)
  let printed = ''
  const print = (text) => (printed += text)
  await COMMANDS[0].execute(argv, { env: {}, print, warn: print })
  return printed
}

test.each(['piko', `it's: #a "$name"`])(
  'the configuration generated in %s is valid and requires authentication',
  async (name) => {
    const dir = newDir(name)
    await init(dir)
    const onWarning = () => expect.fail('a warning')
    const file = join(dir, 'server.yaml')
    const config = loadConfig(serverConfig, { file, files: 'check', onWarning })
    expect(config.stateDir).toBe(join(dir, 'state'))
    expect(config.proxy.forwarded).toBe('strict')
    expect(config.sharing.httpOnly).toBe(true)
    expect(config.proxy.publicUrl).toBe('https://*.piko.example.com')
    expect([...exposureWarnings(config), ...findPlaintextTokenPorts(config)]).toEqual([])
    for (const each of ['.', ...readdirSync(dir)]) {
      expect(statSync(join(dir, each)).mode & 0o077).toBe(0)
    }
  },
)

test('a custom port appears in the URLs, and no secrets are printed', async () => {
  const dir = newDir()
  const printed = await init(dir, { 'proxy.bind-addr': ':8443' })
  expect(printed).toContain('--connect.url https://piko.example.com:8443 ')
  expect(printed).toContain('https://my-app.piko.example.com:8443\n')
  for (const name of ['admin.token', 'cluster.secret']) {
    expect(printed).not.toContain(readFileSync(join(dir, name), 'utf8').trim())
  }
})

test.each([
  [{ wildcard: 'true' }, { host: '', port: 53 }, 'for UDP and TCP.'],
  [{ 'acme.dns.bind-addr': '[::1]:8053' }, { host: '::1', port: 8053 }, 'it to port 8053.'],
])(
  'piko init %j enables the built-in DNS server and prints the NS record to create',
  async (flags, address, text) => {
    const dir = newDir()
    const printed = await init(dir, flags)
    expect(printed).toMatch(/_acme-challenge\.piko\.example\.com\. +NS +piko\.example\.com\.\n/)
    expect(printed).toContain(text)
    const config = loadConfig(serverConfig, { file: join(dir, 'server.yaml'), files: 'check' })
    expect(config.acme.dns.bindAddr).toEqual(address)
    await expect(init(newDir(), { ...flags, 'acme.dns.hook': 'a' })).rejects.toThrow('not both')
  },
)

test('an example.com email address causes a warning', async () => {
  expect(await init(newDir())).toContain('warning: ops@example.com')
  expect(await init(newDir(), { email: 'ops@my-example.com' })).not.toContain('warning:')
})

test('piko init writes nothing if an output file already exists, even as a dangling symlink', async () => {
  const dir = newDir()
  mkdirSync(dir)
  symlinkSync('elsewhere', join(dir, 'cluster.secret'))
  await expect(init(dir)).rejects.toThrow('cluster.secret already exists, so nothing was written')
  expect(readdirSync(dir)).toEqual(['cluster.secret'])
})

test.each(['piko', '.'])('git adds no secrets from the directory %s', async (name) => {
  const cwd = newDir('.')
  const git = (...args) => String(execFileSync('git', args, { cwd }))
  git('init', '--quiet')
  for (const file of ['.gitignore', 'ignored']) writeFileSync(join(cwd, file), 'ignored')
  await init(join(cwd, name))
  mkdirSync(join(cwd, name, 'state'))
  writeFileSync(join(cwd, name, 'state/records.json'), '')
  git('add', '--all')
  const added = git('ls-files', ':!*.gitignore').match(/[^/\n]+$/gm)
  expect(added).toEqual(['admin-public.pem', 'public.pem', 'server.yaml'])
})

test('a domain that cannot get a certificate is rejected', async () => {
  await expect(init(newDir(), { domain: 'piko.localhost' })).rejects.toThrow('no CA issues')
})

test.each(['https://piko.example.com', '*.example.com', 'a.example:443', '10.0.0.1', 'piko'])(
  '%s is rejected as a domain',
  async (domain) => {
    await expect(init(newDir(), { domain })).rejects.toThrow('domain must be a DNS name')
  },
)

const KUBERNETES = { for: 'kubernetes' }
const COMPOSE = { for: 'compose' }
const ROUTED = { ...KUBERNETES, email: undefined, 'trusted-proxies': '10.1.0.0/16,fd00::/64' }
const HOSTS = ['piko.example.com', '*.piko.example.com']
const DIGEST = `@sha256:${'a'.repeat(64)}`

/** Runs `piko init`, and parses one of its files as Helm does. */
async function generate(name, flags, dir = newDir()) {
  await init(dir, flags)
  return parse(readFileSync(join(dir, name), 'utf8'), { version: '1.1' })
}

/** Removes paths, listen addresses and key material from a node's settings. */
function omitPlacement(settings) {
  const entries = Object.entries(settings).flatMap(([key, value]) => {
    if (/_addr$|^state_dir$|^secret_file$/.test(key)) return []
    if (key.startsWith('ecdsa_public_key')) return [['key', true]]
    const rest = typeof value === 'object' ? omitPlacement(value) : value
    return rest === undefined ? [] : [[key, rest]]
  })
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

test('all targets get the same settings, apart from paths and listen addresses', async () => {
  const flags = { wildcard: true, 'acme.directory': 'https://ca.test/dir' }
  const expected = omitPlacement(await generate('server.yaml', flags))
  expect(expected.proxy.auth).toEqual({ key: true, require_endpoints: true })
  const dir = newDir()
  const values = await generate('values.yaml', { ...flags, ...KUBERNETES }, dir)
  expect(omitPlacement(addChartKeys(values.config, dir))).toEqual(expected)
  const compose = await generate('config/server.yaml', { ...flags, ...COMPOSE })
  expect(omitPlacement(compose)).toEqual(expected)
})

test.each([
  [
    { ...KUBERNETES, wildcard: true },
    { service: { proxy: { type: 'LoadBalancer', port: 443 } }, server: { dnsPort: 8053 } },
  ],
  [
    { ...KUBERNETES, 'private-proxy': true },
    { service: { upstream: { type: 'LoadBalancer', port: 443 } } },
  ],
  [
    { ...ROUTED, ingress: 'on', 'tls-secret': '123' },
    { ingress: { className: 'on', tlsSecret: '123', hosts: HOSTS } },
  ],
  [
    { ...ROUTED, gateway: 'infra/edge' },
    {
      httpRoute: {
        parentRefs: [{ namespace: 'infra', name: 'edge', port: 443 }],
        hostnames: HOSTS,
        tunnelHostname: HOSTS[0],
      },
      envoyGateway: { enabled: true },
    },
  ],
  [{ ...ROUTED, ingress: 'a', 'private-proxy': true }, { upstreamIngress: { hosts: [HOSTS[0]] } }],
  [
    { ...ROUTED, gateway: 'edge:8443', 'private-proxy': true },
    {
      upstreamHttpRoute: { parentRefs: [{ name: 'edge', port: 8_443 }] },
      envoyGateway: { enabled: true },
    },
  ],
])('piko init %j exposes one port, with valid settings', async (flags, exposure) => {
  const dir = newDir()
  const values = await generate('values.yaml', flags, dir)
  expect(values).toMatchObject(exposure)
  expect(Object.keys(values)).toEqual([
    'replicaCount',
    'state',
    'clusterSecret',
    'requirePublicKeys',
    ...Object.keys(exposure),
    'config',
  ])
  expect(Object.keys(values.service ?? {})).toEqual(Object.keys(exposure.service ?? {}))
  const file = join(dir, 'node.yaml')
  writeFileSync(file, JSON.stringify({ ...addChartKeys(values.config, dir), state_dir: dir }))
  const onWarning = ({ text }) => expect.fail(text)
  const { proxy, upstream } = loadConfig(serverConfig, { file, onWarning })
  const [exposed, internal] = flags['private-proxy'] ? [upstream, proxy] : [proxy, upstream]
  const trustedProxies = flags['trusted-proxies']?.split(',') ?? []
  expect(exposed).toMatchObject({ trustedProxies, tls: { acme: trustedProxies.length === 0 } })
  expect(internal).toMatchObject({ trustedProxies: [], tls: { acme: false } })
})

test.each([
  [KUBERNETES, 'admin-public.pem public.pem values.yaml'],
  [COMPOSE, 'compose.yaml acme-ca.pem admin-public.pem public.pem server.yaml'],
])('piko init %j leaves no secret for git to add, even from the CA file', async (flags, names) => {
  const [cwd, bundle] = [newDir(), newDir('ca.pem')]
  writeFileSync(bundle, `{{ fail }}\n${rootCertificates[0]}\n-----BEGIN PRIVATE KEY-----\n`)
  await init(cwd, { ...flags, 'acme.root-cas': bundle })
  const git = (...args) => String(execFileSync('git', args, { cwd }))
  git('init', '--quiet')
  git('add', '--all')
  expect(git('ls-files', ':!.gitignore').match(/[^/\n]+$/gm)).toEqual(names.split(' '))
  expect(git('diff', '--cached')).toContain('BEGIN CERTIFICATE')
  expect(git('diff', '--cached')).not.toMatch(/PRIVATE KEY|\{\{ fail/)
})

test.each([
  ['registry.test:5000/team/piko', 'registry.test:5000/team/piko', undefined],
  ['[::1]:5000/piko:1.10', '[::1]:5000/piko', '1.10'],
  ['piko:5000', 'piko', '5000'],
  [`piko:v1${DIGEST}`, 'piko', `v1${DIGEST}`],
  [`piko${DIGEST}`, 'piko', VERSION + DIGEST],
])('--image %s selects the image of both targets', async (image, repository, tag) => {
  const values = await generate('values.yaml', { ...KUBERNETES, image })
  expect(values.image).toEqual({ repository, tag })
  const { services } = await generate('compose.yaml', { ...COMPOSE, image })
  expect(services.piko.image).toBe(`${repository}:${tag ?? VERSION}`)
})

const RELEASE_IMAGE = 'registry.test/team/piko'

test.each([
  [undefined, undefined, 'piko:latest'],
  [undefined, 'own/piko', `own/piko:${VERSION}`],
  [RELEASE_IMAGE, undefined, `${RELEASE_IMAGE}:${VERSION}`],
  [RELEASE_IMAGE, 'own/piko', `own/piko:${VERSION}`],
])('a build with the image %s and --image %s runs %s', async (built, image, expected) => {
  vi.stubGlobal('PIKO_BUILD', JSON.stringify({ version: VERSION, image: built }))
  onTestFinished(() => vi.unstubAllGlobals())
  const needsImage = (image ?? built) === undefined
  const [composeDir, dir] = [newDir(), newDir()]
  expect((await init(composeDir, { ...COMPOSE, image })).includes('"make image"')).toBe(needsImage)
  expect(readFileSync(join(composeDir, 'compose.yaml'), 'utf8')).toContain(expected)

  const printed = await init(dir, { ...KUBERNETES, image })
  const values = readFileSync(join(dir, 'values.yaml'), 'utf8')
  const chart = built ? `oci://${built}/charts/piko --version ${VERSION}` : 'deploy/helm/piko'
  expect(printed).toContain(`helm install piko ${chart} --namespace`)
  expect(values).toContain(`helm upgrade --install piko ${chart} --namespace`)
  expect(printed.includes('make push')).toBe(needsImage)
  expect(printed.includes('Piko repository')).toBe(built === undefined)
  // The chart's version selects the tag. A tag in the file would outlast a chart upgrade.
  expect(parse(values).image).toEqual(needsImage ? undefined : { repository: image ?? built })
})

test.each([
  ['vm', 'server.yaml', 'server.yaml'],
  ['compose', 'config/server.yaml', 'config/server.yaml'],
  ['compose', 'config/server.yaml', 'compose.yaml'],
  ['kubernetes', 'values.yaml', 'values.yaml'],
])("for %s, the output names %s, and %s has the manual's command", async (target, main, file) => {
  const dir = newDir()
  const page = 'docs/manage/layouts.md'
  const printed = await init(dir, { for: target })
  expect(printed.split('\n').at(-2)).toMatch(new RegExp(`${join(dir, main)}.*${page}`))
  const text = readFileSync(join(dir, file), 'utf8').replaceAll(dir, 'piko')
  const manual = readFileSync(page, 'utf8')
    .replaceAll(/( \\)?\n +/g, ' ')
    .replaceAll(' --file piko/compose.yaml', '')
    .replaceAll(' && kubectl', '\nkubectl')
  const [command] = /(sudo env|helm upgrade|docker compose) .*\n/.exec(text)
  expect(manual).toContain(`\n${command}`)
  expect(text.includes('To add more nodes')).toBe(target === 'vm')
})

test('the Compose node runs as the current user, and publishes the given addresses', async () => {
  vi.spyOn(process, 'getuid').mockReturnValue(501)
  vi.spyOn(process, 'getgid').mockReturnValue(20)
  onTestFinished(() => vi.restoreAllMocks())
  const flags = { ...COMPOSE, wildcard: true, 'proxy.bind-addr': '[::1]:8443' }
  expect((await generate('compose.yaml', flags)).services.piko).toMatchObject({
    user: '501:20',
    ports: [
      '[::1]:8443:8000',
      '0.0.0.0:80:8080',
      '0.0.0.0:53:8053/tcp',
      '0.0.0.0:53:8053/udp',
      '127.0.0.1:8002:8002',
    ],
  })
})

test('a failed write removes the files and directories written before it', async () => {
  const dir = newDir()
  mkdirSync(join(dir, '.gitignore'), { recursive: true })
  await expect(init(dir, COMPOSE)).rejects.toThrow('not a regular file')
  expect(readdirSync(dir)).toEqual(['.gitignore'])
})

test.each([
  [{ email: undefined }, 'missing email'],
  [{ image: 'piko' }, '--image does not apply to --for vm'],
  [{ ...COMPOSE, 'private-proxy': true }, '--private-proxy does not apply'],
  [{ ...COMPOSE, 'acme.dns.hook': 'hook' }, '--acme.dns.hook does not apply'],
  [{ ...COMPOSE, 'proxy.bind-addr': 'host:443' }, '--proxy.bind-addr needs an IP address'],
  [{ ...COMPOSE, 'proxy.bind-addr': '[::]:443' }, '--proxy.bind-addr needs an IPv4 address'],
  [{ ...COMPOSE, 'proxy.bind-addr': '[2001:db8::1]:443' }, 'needs an IPv4 address'],
  [{ ...COMPOSE, 'proxy.bind-addr': ':8002' }, 'cannot both use port 8002'],
  [{ ...COMPOSE, 'proxy.bind-addr': '192.0.2.1:80' }, 'cannot both use port 80'],
  [{ ...COMPOSE, image: 'https://registry.test/piko' }, 'image must look like'],
  [{ ...KUBERNETES, 'proxy.bind-addr': ':443' }, '--proxy.bind-addr does not apply'],
  [{ ...KUBERNETES, 'private-proxy': true, wildcard: true }, '--wildcard does not apply'],
  [{ ...KUBERNETES, ingress: '' }, '--ingress must not be empty'],
  [{ ...KUBERNETES, 'acme.root-cas': 'package.json' }, 'contains no PEM certificate'],
  [ROUTED, '--trusted-proxies requires'],
  [{ ...ROUTED, gateway: 'a/b/c' }, 'gateway must be'],
  [{ ...ROUTED, gateway: 'a', ingress: 'b' }, '--gateway cannot be combined'],
  [{ ...ROUTED, gateway: 'a', 'tls-secret': 'b' }, '--tls-secret requires'],
  [{ ...ROUTED, gateway: 'a', wildcard: 'true' }, '--wildcard does not apply'],
  [{ ...ROUTED, gateway: 'a', 'trusted-proxies': undefined }, 'kubectl get pods'],
  [{ ...ROUTED, gateway: 'a', 'trusted-proxies': '::/0' }, 'must not cover all addresses'],
])('piko init %j writes nothing: %s', async (flags, message) => {
  const dir = newDir('.')
  await expect(init(dir, flags)).rejects.toThrow(message)
  expect(readdirSync(dir)).toEqual([])
})

test('behind a Gateway, the output names the policy that raises its limits', async () => {
  expect(await init(newDir(), { ...ROUTED, gateway: 'a' })).toContain('BackendTrafficPolicy')
})

test('behind a Gateway, --email causes a warning instead of an error', async () => {
  const dir = newDir()
  expect(await init(dir, { ...ROUTED, gateway: 'a', email: 'a@b.test' })).toContain(
    '--email is not used',
  )
  expect(readFileSync(join(dir, 'values.yaml'), 'utf8')).not.toContain('acme:')
})

test.each([
  ['vm', 'server.yaml'],
  ['compose', 'config/server.yaml'],
  ['kubernetes', 'values.yaml'],
])('--share-domain is in the settings and DNS records for %s', async (target, file) => {
  const dir = newDir()
  const printed = await init(dir, { for: target, 'share-domain': 'Shares.test', wildcard: 'true' })
  expect(printed).toMatch(/\*\.shares\.test\. +CNAME +piko\.example\.com\./)
  expect(printed).toMatch(/_acme-challenge\.shares\.test\. +NS +piko\.example\.com\./)
  expect(printed).not.toContain('cookies')
  expect(readFileSync(join(dir, file), 'utf8')).toMatch(/ domain: "?shares\.test/)
})

test.each(['ingress', 'gateway'])('--%s routes the share domain', async (flag) => {
  const dir = newDir()
  await init(dir, {
    for: 'kubernetes',
    [flag]: 'edge',
    'trusted-proxies': '10.0.0.0/8',
    'share-domain': 'shares.test',
  })
  const { ingress, httpRoute } = parse(readFileSync(join(dir, 'values.yaml'), 'utf8'))
  expect(ingress?.hosts ?? httpRoute.hostnames).toContain('*.shares.test')
})

test('piko init says when shares are not isolated', async () => {
  const initWith = async (domain) => init(newDir(), { 'share-domain': domain })
  expect(await initWith(undefined)).toContain('cookies for example.com; --share-domain')
  expect(await initWith('shares.example.com')).toContain('isolates nothing')
  await expect(initWith('example.com')).rejects.toThrow('must not contain --domain')
  await expect(initWith('')).rejects.toThrow('must not be empty')
})

test('piko init states the limit on new URLs, unless there is a wildcard certificate', async () => {
  const { weeklyBudget } = loadArguments(serverConfig, []).config.acme
  const [sharesQuota, accountQuota] = [weeklyBudget / 2, weeklyBudget / 8]
  expect(await init(newDir())).toContain(
    `${weeklyBudget} a week: up to ${sharesQuota} for shares,\nand ${accountQuota} for one account`,
  )
  expect(await init(newDir(), { wildcard: 'true' })).not.toContain('a week')
})
