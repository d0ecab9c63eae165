import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { CHARTS } from '../../scripts/docs/chart-files.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '#server/settings.ts'
import { runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { notes, render, scratchFolder, whyNoHelm } from './helm.ts'

/** How the charts deliver the config file to their pods. */

skipTestsIf(whyNoHelm())

test.each(CHARTS)('chart $name: pods read their own annotation by default', ({ name }) => {
  const { pod, settings } = render(name, 'config: { log: { level: warn } }')
  expect(pod.volumes[0]).toHaveProperty('downwardAPI')
  expect(parse(settings).log.level).toBe('warn')
})

test.each(CHARTS)(
  'chart $name: with configSource=configMap, old pods see an upgrade',
  ({ name }) => {
    const old = render(name, 'configSource: configMap')
    const upgraded = render(name, '{ configSource: configMap, config: { log: { level: warn } } }')
    expect(old.metadata.annotations).not.toHaveProperty('piko/config')
    expect(parse(upgraded.readVolume(old.pod.volumes[0])).log.level).toBe('warn')
  },
)

test.each([
  ['an HMAC key', 'piko', 'proxy: { auth: { hmac_secret_key: hidden } }'],
  ['a webhook URL', 'piko', 'webhooks: [{ url: "https://example.com/hidden" }]'],
  ['a token', 'piko-agent', 'connect: { token: hidden }'],
  ['a password in a URL', 'piko-agent', 'connect: { url: "https://a:hidden@example.com" }'],
  ['a listener password', 'piko-agent', 'listeners: [{ endpoint_id: a, password: hidden }]'],
  ['300 KB of text', 'piko', `cluster: { join: [${'hidden'.repeat(50_000)}] }`],
])(
  'a config with %s is not in an annotation, and an upgrade does not change it',
  (_, name, config) => {
    const old = render(name, `config: { ${config} }`)
    expect(JSON.stringify(old.metadata)).not.toContain('hidden')
    expect(old.settings).toContain('hidden')
    const upgraded = render(name, `config: { ${config}, log: { level: warn } }`)
    expect(upgraded.readVolume(old.pod.volumes[0])).toBeUndefined()
  },
)

test("old agent pods see an upgrade's allowlists, even if it has no network listener", () => {
  const withAllow = (allow) =>
    render(
      'piko-agent',
      `config: { listeners: [{ endpoint_id: a, protocol: network, allow: ${allow} }] }`,
    )
  const volume = withAllow('["a:1", "b:1"]').pod.volumes.find(({ name }) => name === 'allow-limit')
  const readLimit = (release) => parse(release.readVolume(volume)).listeners
  expect(readLimit(withAllow('["a:1"]'))).toEqual([{ endpoint_id: 'a', allow: ['a:1'] }])
  expect(readLimit(withAllow('[]'))).toEqual([{ endpoint_id: 'a', allow: [] }])
  expect(readLimit(render('piko-agent', '{}'))).toEqual([])
})

const KEY_FILE = '-----BEGIN PUBLIC KEY-----\nfile\n-----END PUBLIC KEY-----\n'

const renderConfig = (config, publicKeys = {}) =>
  parse(render('piko', JSON.stringify({ config, publicKeys })).settings)

test('a given key applies to its ports without requirePublicKeys', () => {
  const auth = { ecdsa_public_key: KEY_FILE }
  const issuers = [{ issuer: 'https://example.com', audience: 'piko' }]
  const signed = renderConfig({ proxy: { auth: { issuers } } }, { signing: KEY_FILE })
  expect(signed).toMatchObject({ proxy: { auth: { ...auth, issuers } }, upstream: { auth } })
  expect(signed.admin).not.toHaveProperty('auth')
  expect(renderConfig({}, { admin: KEY_FILE }).admin.auth).toEqual(auth)
})

test.each([
  ['ecdsa_public_key', { ecdsa_public_key: 'another' }],
  ['ecdsa_public_key', { ecdsa_public_key: '${PUBLIC_KEY}' }],
  ['ecdsa_public_key_file', { ecdsa_public_key_file: '/etc/piko/secrets/public.pem' }],
  ['rsa_public_key', { rsa_public_key: 'another' }],
  ['hmac_secret_key_file', { hmac_secret_key_file: '/etc/piko/secrets/hmac' }],
  ['jwks', { jwks: { endpoint: 'https://example.com/keys' } }],
])('a port cannot have both a given key and %s: %j', (setting, auth) => {
  expect(() => renderConfig({ proxy: { auth } }, { signing: KEY_FILE })).toThrow(
    `Remove config.proxy.auth.${setting},`,
  )
})

test('an inline copy of a given key stays as it is, so that no pod restarts', () => {
  const auth = { ecdsa_public_key: KEY_FILE.replaceAll('\n', '\r\n') }
  expect(renderConfig({ admin: { auth } }, { admin: KEY_FILE }).admin.auth).toEqual(auth)
})

test.each([
  ['proxy.auth', 'proxy: { auth: }'],
  ['upstream.auth.ecdsa_public_key', 'upstream: { auth: { ecdsa_public_key: } }'],
  ['admin.auth.jwks.endpoint', 'admin: { auth: { jwks: { endpoint: } } }'],
  ['proxy.auth.audience', 'proxy: { auth: { hmac_secret_key: a, audience: } }'],
  ['upstream.tls.client_cas', 'upstream: { tls: { client_cas: } }'],
])('a null in config.%s fails, because dropping it would remove a check', (path, config) => {
  expect(() => render('piko', `config: { ${config} }`)).toThrow(`config.${path} has no value`)
})

/** Runs `piko init`. `renderWith` passes its values file, and the key files that it is given. */
async function initValues() {
  const dir = scratchFolder()
  const init = 'init --for kubernetes --domain piko.test --email ops@piko.test'
  await runPiko([...init.split(' '), `--dir=${dir}`])
  const read = (name) => readFileSync(join(dir, name), 'utf8')
  const files = { signing: 'public.pem', admin: 'admin-public.pem' }
  const renderWith = (keys, ...flags) => {
    const fileFlags = keys.map((key) => `--set-file=publicKeys.${key}=${join(dir, files[key])}`)
    return render('piko', read('values.yaml'), ...fileFlags, ...flags)
  }
  return { read, renderWith }
}

test('with the values of piko init, every port gets its key from a key file', async () => {
  const { read, renderWith } = await initValues()
  expect(read('values.yaml')).not.toContain('-----BEGIN')
  const auth = { ecdsa_public_key: read('public.pem'), require_endpoints: true }
  const { settings } = renderWith(['signing', 'admin'], '--set=config.admin=null')
  expect(parse(settings)).toMatchObject({
    proxy: { auth },
    upstream: { auth },
    admin: { auth: { ecdsa_public_key: read('admin-public.pem') } },
  })
})

test.each([[[]], [['signing']], [['admin']]])(
  'the values of piko init do not render with only the key files %j',
  async (keys) => {
    const { renderWith } = await initValues()
    expect(() => renderWith(keys)).toThrow('is missing')
  },
)

test.each([
  'config.proxy.auth.ecdsa_public_key',
  'config.upstream.auth.ecdsa_public_key_file',
  'config.admin.auth.ecdsa_public_key',
])('the values of piko init do not render with a second key in %s', async (setting) => {
  const { renderWith } = await initValues()
  expect(() => renderWith(['signing', 'admin'], `--set=${setting}=a`)).toThrow(`Remove ${setting},`)
})

test('if requirePublicKeys is deleted from the values of piko init, the key files still apply', async () => {
  const { renderWith } = await initValues()
  const { settings } = renderWith(['signing', 'admin'], '--set=requirePublicKeys=null')
  expect(settings).toBe(renderWith(['signing', 'admin']).settings)
})

test('without requirePublicKeys and the key files, the values of piko init start no node', async () => {
  const { renderWith } = await initValues()
  const file = join(scratchFolder(), 'server.yaml')
  const flag = '--set=requirePublicKeys=null,clusterSecret.enabled=false'
  writeFileSync(file, renderWith([], flag).settings)
  expect(() => loadConfig(serverConfig, { file })).toThrow('missing verification key')
})

test('with both key files, the chart notes report no open port', () => {
  const keys = `publicKeys.signing=${KEY_FILE},publicKeys.admin=${KEY_FILE}`
  const text = notes(`${keys},service.upstream.type=LoadBalancer`)
  expect(text).not.toMatch(/WARNING|no authentication/)
})

function upgradeAllowlist(allow) {
  const config = { listeners: [{ endpoint_id: 'a', protocol: 'network', allow }] }
  return render('piko-agent', JSON.stringify({ config }), '--is-upgrade')
}

test.each(['10.0.0.7;5432', 'db', 'a:22@2027-01-31', 'db:54 32', 'a:1,b:http'])(
  'an upgrade refuses the allowlist entry %s',
  (entry) => {
    expect(() => upgradeAllowlist([entry])).toThrow('must have the form host:port')
  },
)

test.each([
  [['10.0.0.0/24:*', '[fd00::/64]:1-9', '*.corp.example.:443', '${TARGETS:-a:1,b:2}']],
  ['a:1, b:2,'],
  [['a:22@2027-01-31T18:00:00Z', 'a:*@2027-01-31T18:00:00.5+01:00']],
  [undefined],
])('an upgrade accepts the allowlist %j', (allow) => {
  expect(parse(upgradeAllowlist(allow).settings).listeners[0].allow).toEqual(allow)
})
