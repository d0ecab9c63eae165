import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { HTPASSWD } from '../../support/auth/htpasswd.ts'
import { startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

async function start(proxy) {
  const node = await startServer([], JSON.stringify({ proxy }))
  const api = new ApiClient(node)
  return {
    api,
    rule: async (line) => runPiko(`rule ${line} --yes ${atNode(node)}`),
    codes: async () =>
      (await api.get('listProblems')).problems
        .map(({ code }) => code)
        .filter((code) => code !== 'memory-only')
        .toSorted(),
  }
}

test('the CLI warns when a write or its dry run widens access', async () => {
  const { api, rule, codes } = await start({ auth: { hmac_secret_key: 'k'.repeat(32) } })
  const first = await rule('set payroll --endpoint dev-payroll --allow token')
  expect(first.stderr).not.toContain('WARNING')
  const line = 'set dev --endpoint dev-* --allow public'
  const warning = /WARNING: rule "dev".*rule "payroll".*sorts after "payroll"/s

  const dryRun = await rule(`${line} --dry-run --output json`)
  expect(dryRun.stderr).toMatch(warning)
  expect(JSON.parse(dryRun.stdout).effect).toMatchObject({
    widens: true,
    overrides: [{ name: 'payroll', stricter: true }],
    problems: [{ code: 'rule-unreachable' }],
  })
  expect((await rule('delete payroll --dry-run')).code).toBe(0)
  expect((await api.get('listAccessRules')).rules).toMatchObject([{ name: 'payroll' }])

  expect(await rule(line)).toEqual({
    code: 0,
    stdout: expect.stringContaining('rule "dev" created'),
    stderr: expect.stringMatching(warning),
  })
  expect(await codes()).toEqual(['rule-unreachable'])

  expect((await rule('delete dev')).stderr).not.toContain('WARNING')
  const renamed = await rule('set z-dev --endpoint dev-* --allow public')
  expect(renamed.stderr).toContain('partly overridden by rule "payroll"')
  expect(renamed.stderr).not.toContain('WARNING')
  expect(await codes()).toEqual([])

  for (const [write, expected] of [
    ['set payroll --endpoint dev-payroll --allow public --dry-run', /changes allow.*WARNING/s],
    ['set payroll --endpoint other --allow token --dry-run', /WARNING.*"payroll".*"z-dev"/s],
    ['delete payroll', /WARNING.*"payroll".*"z-dev"/s],
  ]) {
    expect((await rule(write)).stderr).toMatch(expected)
  }
})

test('an effect names file rules and proxy.auth, is bounded, and has no secrets', async () => {
  const access = Array.from({ length: 101 }, (_, i) => ({
    endpoint: `a${i}`,
    allow: i < 100 ? [] : ['public'],
  }))
  const { api } = await start({ access })
  const params = { name: 'a' }
  const put = async (password) => {
    const body = {
      endpoint: '*',
      allow: ['forward'],
      forward_url: `http://a:${password}@127.0.0.1:1/`,
    }
    return (await api.get('putAccessRule', { params, body })).effect
  }
  const created = await put('s3cret1')
  expect(created).toMatchObject({ action: 'created', widens: false, truncated: true })
  expect(created.overridden_by).toHaveLength(100)
  expect(created.overridden_by[0]).toMatchObject({ number: 101, looser: true })
  expect(await put('s3cret1')).toMatchObject({ action: 'unchanged', changes: [] })
  const updated = await put('s3cret2')
  expect(updated.changes).toMatchObject([{ field: 'forward_url' }])
  expect(JSON.stringify(updated)).not.toContain('s3cret')
  expect((await api.get('deleteAccessRule', { params })).effect).toMatchObject({
    widens: true,
    falls_back_to: [{ label: 'proxy.auth', admits: 'everybody', looser: true }],
  })
})

test('config check and the problem list report ineffective rules until they are fixed', async () => {
  const directory = makeStateDir()
  mkdirSync(directory, { recursive: true })
  const [users, file] = [join(directory, 'users'), join(directory, 'server.yaml')]
  const proxy = {
    hosts: [{ host: 'app.test', path: '/api', endpoint: 'api', strip_path: true }],
    tcp_ports: [{ bind_addr: '127.0.0.1:0', endpoint: 'db', networks: ['10.0.0.0/8'] }],
    access: [
      { endpoint: 'api', path: '/api/admin', allow: [] },
      { endpoint: 'wiki', allow: ['basic'], users_file: users },
      { endpoint: 'wiki', path: '/admin', allow: [] },
    ],
  }
  const publicRule = { endpoint: 'd*', allow: ['public'] }
  writeFileSync(users, '# nobody\n')
  writeFileSync(
    file,
    JSON.stringify({ proxy: { ...proxy, access: [...proxy.access, publicRule] } }),
  )
  const check = await runPiko(['config', 'check', file])
  expect(check.code).toBe(0)
  for (const text of ['/api is stripped', 'no users', 'anyone can reach', 'more permissive'])
    expect(check.stderr).toContain(text)
  expect((await runPiko(['config', 'check', file, '--skip-files'])).stderr).not.toContain(
    'no users',
  )

  const { rule, codes } = await start(proxy)
  await rule('set z --endpoint d* --allow public --yes')
  expect(await codes()).toEqual([
    'port-allowlist-bypassed',
    'rule-path-stripped',
    'rule-unreachable',
    'users-file-unusable',
  ])
  writeFileSync(users, HTPASSWD.ann)
  await expect.poll(codes).not.toContain('users-file-unusable')
  await rule('set db --endpoint db --allow public --networks 10.0.0.0/8')
  await rule('set api --endpoint api --path /admin')
  expect(await codes()).toEqual(['rule-unreachable'])

  for (const [write, text] of [
    ['delete db', 'anyone can reach'],
    ['set x --endpoint api --path /api/x', '/api is stripped'],
    [`set y --endpoint y --allow basic --users-file ${users}.gone`, 'cannot be read'],
  ]) {
    expect((await rule(write)).stderr).toContain(text)
  }
  expect(await codes()).toContain('users-file-unusable')
})
