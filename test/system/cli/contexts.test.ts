import { existsSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, test } from 'vitest'
import { NO_FLAGS } from '#io/command/command.ts'
import { withAdminContext } from '#cli/contexts/admin-context.ts'
import { getContextPath } from '#cli/contexts/context-file.ts'
import { resourceConfig } from '#cli/api/settings.ts'
import { loadCommand } from '#io/config/read/load-config.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

const [ADMIN_KEY, AGENT_KEY] = [makeSigningKey('HS256'), makeSigningKey('HS256')]
const ADMIN_AUTH = `--admin.auth.hmac-secret-key=${ADMIN_KEY.verifier}`
const AGENT_AUTH = `--upstream.auth.hmac-secret-key=${AGENT_KEY.verifier}`
const toUrl = ({ port }) => `http://127.0.0.1:${port}`
const failure = (text, code = 1) => ({ code, stdout: '', stderr: expect.stringContaining(text) })

function save(content) {
  const path = join(makeStateDir(), 'file')
  writeFileSync(path, content)
  return path
}

const tokenFlag = async (key, claims = {}) => `--token-file ${save(await signToken(key, claims))}`

function createUser() {
  const env = { HOME: makeStateDir() }
  const piko = async (line, more = {}) => runPiko(line, { env: { ...env, ...more } })
  const list = async () => JSON.parse((await piko('context list --output json')).stdout)
  function invoke(argv = [], more = {}) {
    const warnings = []
    const context = { env: { ...env, ...more }, warn: (text) => warnings.push(text) }
    const source = loadCommand({ root: resourceConfig, flags: NO_FLAGS, argv, env: context.env })
    return { config: source.config, context, source, warnings }
  }
  return { piko, list, invoke, path: getContextPath(env) }
}

test('login saves only verified tokens, which the doctors and status commands use', async () => {
  const shared = ['--upstream.share-proxy-port', '--upstream.public-url=http://127.0.0.1']
  const { addresses } = await startServer([ADMIN_AUTH, AGENT_AUTH, ...shared])
  const [admin, upstream, proxy] = [addresses.admin, addresses.upstream, addresses.proxy].map(toUrl)
  const { piko, list, path } = createUser()
  const asAdmin = await tokenFlag(ADMIN_KEY, { piko: { admin: 'write' } })
  const asAgent = await tokenFlag(AGENT_KEY, { piko: { endpoints: ['shop'] } })
  for (const [line, text, code] of [
    [admin, 'pass an admin token'],
    [upstream, 'pass an endpoint token'],
    [`${admin} ${asAgent}`, 'needs a valid admin token'],
    [`${proxy} ${asAdmin}`, 'needs a valid endpoint token'],
    [`${upstream} ${await tokenFlag(AGENT_KEY, { exp: 1 })}`, 'expired token'],
    [`${admin} --token-file ${save('\n')}`, 'must contain one token', 2],
    [admin.replace('//', '//me:secret@'), 'without a user name', 2],
  ]) {
    expect(await piko(`login ${line}`)).toEqual(failure(text, code))
  }
  expect(existsSync(path)).toBe(false)
  const asReader = await tokenFlag(ADMIN_KEY, { piko: { admin: 'read' } })
  expect((await piko(`login ${admin} ${asReader}`)).stderr).toMatch(/read-only.*--admin write/)

  for (const line of [`${admin}/ ${asAdmin}`, `${proxy} ${asAgent}`, `${admin} ${asAdmin}`])
    expect(await piko(`login ${line}`)).toMatchObject({ code: 0, stderr: '' })
  expect(statSync(path).mode & 0o777).toBe(0o600)
  expect(await list()).toEqual([
    { name: new URL(admin).host, current: true, admin_url: admin, endpoint_url: proxy },
  ])
  expect((await piko('status upstream endpoints --output json')).stdout).toBe('{}\n')
  expect((await piko(`node list --url ${admin}/`)).stderr).toMatch(
    /--url .* without the saved token/,
  )
  expect((await piko('server doctor')).stdout).toMatch(/^ok +admin/)
  expect(await piko(`doctor shop ${admin}`)).toMatchObject({ code: 0 })
  expect((await piko(`doctor shop ${admin}`, { PIKO_URL: upstream })).stdout).toContain('401')
})

test('a login keeps its CA and tenant, and is never mixed with another URL or token', async () => {
  const ca = new TestCa()
  const { cert, key } = ca.issue()
  const { addresses } = await startServer(
    [ADMIN_AUTH, `--admin.tls.cert=${cert}`, `--admin.tls.key=${key}`],
    `upstream: { tenants: [{ id: acme, auth: { hmac_secret_key: ${AGENT_KEY.verifier} } }] }`,
  )
  const { piko, invoke } = createUser()
  const login = `login 127.0.0.1:${addresses.admin.port} ${await tokenFlag(ADMIN_KEY)}`
  expect(await piko(login)).toEqual(failure('certificate'))
  expect(await piko(`${login} --tls.root-cas ${relative('.', ca.cert)}`)).toMatchObject({ code: 0 })
  expect(await piko('status cluster nodes')).toMatchObject({ code: 0 })
  const { tls } = withAdminContext(invoke(['--tls.server-name=other']))
  expect(tls).toMatchObject({ rootCas: ca.cert, serverName: 'other' })
  for (const [invocation, noticeCount] of [
    [invoke(['--server.url=http://localhost:8002']), 0],
    [invoke([], { PIKO_ADMIN_URL: 'http://other.test' }), 0],
    [invoke([], { PIKO_ADMIN_TOKEN: 'own' }), 1],
    [invoke(['--token-file', save('own')]), 1],
    [invoke(['--config.path', save('token: own')]), 1],
  ]) {
    expect(withAdminContext(invocation)).toBe(invocation.config)
    expect(invocation.warnings).toHaveLength(noticeCount)
  }
  const upstream = toUrl(addresses.upstream)
  const asTenant = `${await tokenFlag(AGENT_KEY)} --tenant-id acme`
  expect(await piko(`login ${upstream} ${asTenant}`)).toMatchObject({ code: 0 })
  expect(await piko(`doctor shop ${upstream}`)).toMatchObject({ code: 0 })
})

test('contexts can be switched and deleted, and a damaged file is left as it is', async () => {
  const { addresses } = await startServer()
  const login = `login ${toUrl(addresses.admin)}`
  const { piko, list, invoke, path } = createUser()
  expect(await runPiko(login)).toEqual(failure('set HOME', 2))
  expect(await piko(`login ${toUrl(addresses.proxy)}`)).toEqual(failure('is the proxy port'))
  expect(await list()).toEqual([])
  await piko(`${login} --context a`)
  const { stderr } = await piko(`${login} --context b --token-file ${save('x')}`)
  expect(stderr).toContain('not verified')
  expect(await piko('context use c')).toEqual(failure('name one of: a, b'))
  expect((await piko('context use a', { PIKO_ADMIN_TOKEN: 'x' })).stderr).toContain('unset PIKO')
  expect(await piko(['logout', ''])).toEqual(failure('unknown context ""'))
  await piko('logout')
  const unselected = invoke()
  withAdminContext(unselected)
  expect(unselected.warnings).toEqual([expect.stringContaining('no context is selected')])
  expect(await list()).toMatchObject([{ name: 'b', current: false }])

  const json = readFileSync(path, 'utf8')
  for (const damaged of [json.slice(0, -9), json.replace('"url"', '"uri"'), '[]']) {
    writeFileSync(path, damaged)
    for (const line of [login, 'logout b']) expect(await piko(line)).toEqual(failure(path, 2))
    expect(() => withAdminContext(invoke())).toThrow(path)
    const withOwnUrl = invoke(['--server.url=http://other.test'])
    withAdminContext(withOwnUrl)
    expect(withOwnUrl.warnings).toEqual([])
    expect(readFileSync(path, 'utf8')).toBe(damaged)
  }
})

test('parallel logins are all saved, through a symlink whose target is new', async () => {
  const login = `login ${toUrl((await startServer()).addresses.admin)}`
  const { piko, path } = createUser()
  const target = join(makeStateDir(), 'target.json')
  await piko(login)
  rmSync(path)
  symlinkSync(target, path)
  await Promise.all(['a', 'b', 'c'].map((name) => piko(`${login} --context ${name}`)))
  expect(JSON.parse(readFileSync(target, 'utf8')).contexts).toHaveLength(3)
  await Promise.all(['a', 'b'].map((name) => piko(`context delete ${name}`)))
  expect((await piko('context list -o name')).stdout).toBe('c\n')
})

test.each([
  ['linux', { HOME: '/h', XDG_CONFIG_HOME: 'relative' }, '/h/.config'],
  ['linux', { HOME: '/h', XDG_CONFIG_HOME: '/x' }, '/x'],
  ['darwin', { HOME: '/h' }, '/h/Library/Application Support'],
  ['win32', { HOME: '/h', APPDATA: '/a' }, '/a'],
])('on %s with %j, contexts are saved under %s', (platform, env, directory) => {
  expect(getContextPath(env, platform)).toBe(`${directory}/piko/contexts.json`)
})
