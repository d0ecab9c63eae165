import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { loadAllCommands } from '#cli/commands.ts'
import {
  enrollAt,
  outcomeOf,
  startEnrollingNode,
  UPSTREAM_SECRET,
} from '../../support/piko/enrollment.ts'
import { send } from '../../support/http/http-client.ts'
import { startAgentOf } from '../../support/piko/piko.ts'
import { makeRelease } from '../../support/piko/releases.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** `piko <noun> <verb>` against a real node, on a terminal of 80 columns. */

const NAME = 'customer-portal-eu-central-1-production2'

async function start(flags = []) {
  const node = await startEnrollingNode('n1', flags)
  const run = async (line, context = {}) =>
    runPiko(`${line} ${atNode(node)}`, { columns: 80, ...context })
  async function piko(line) {
    const { code, stdout, stderr } = await run(line)
    if (code !== 0) throw new Error(`${line}: ${stderr}`)
    return stdout
  }
  const json = async (line) => JSON.parse(await piko(`${line} -o json`))
  return { node, run, piko, json }
}

/** Starts a node with an agent whose service is down, and whose token expires in three days. */
async function startFailing(flags = []) {
  const fixture = await start(['--proxy.public-url=https://*.piko.test', ...flags])
  const { addresses, log } = fixture.node
  const token = await runPiko(`token create --key ${UPSTREAM_SECRET} --listen * --expires-in 3d`)
  const agent = { endpointIds: [NAME], flags: [`--connect.token=${token.stdout.trim()}`] }
  await startAgentOf(addresses.upstream, await freePorts('port'), agent)
  await log.logged('upstream connected')
  const request = async () =>
    send(addresses.proxy, { path: '/cart', headers: { 'x-piko-endpoint': NAME } })
  await request()
  return { ...fixture, request }
}

test('a dead service shows in the summary, the lists and the live requests', async () => {
  const { piko, run, json } = await startFailing()
  expect(await piko('status')).toMatch(
    /Failing +customer.*502.*refused.*Expiring +agent token.*3d/s,
  )
  for (const line of ['endpoint list', `endpoint get ${NAME}`])
    expect(await piko(line)).toMatch(/failing.*502.*refused/s)
  expect(await json(`endpoint get ${NAME}`)).toMatchObject({
    urls: [`https://${NAME}.piko.test`],
    health: { requests: 1, errors: 1 },
  })

  let [printed, closeOutput] = ['', undefined]
  const outputClosed = new Promise((resolve) => (closeOutput = resolve))
  const watching = run(`request watch ${NAME} --recent --outcome denied,service_unreachable`, {
    outputClosed,
    print: (text) => (printed += text),
  })
  await expect.poll(() => printed).toMatch(/502 +customer.*GET \/cart.*service\s+unreachable/s)
  closeOutput()
  expect((await watching).code).toBe(0)
})

test('every read fits 80 columns with names of 40 characters, and has JSON', async () => {
  const { port } = await freePorts('port')
  const release = makeRelease()
  writeFileSync(`${release.dir}/piko.sig`, await release.sign())
  const { node, piko, json, request } = await startFailing([
    ...release.flags,
    `--proxy.tcp-port-range=${port}-${port}`,
    '--proxy.forwarded=replace',
  ])
  const joinKey = await piko(`join-key create --names ${NAME} --listen {name}--ssh`)
  expect(await outcomeOf(enrollAt(node.url, NAME, joinKey.trim()))).toBe('enrolled')
  const other = NAME.replace('2', '3')
  const [tunnel] = await json('tunnel list')
  let screen = ''
  for (const line of [
    `capture start ${NAME}`,
    `rule set ${NAME} --endpoint ${NAME} --allow public --rate 100/s --networks 0.0.0.0/1`,
    `port open ${NAME} --for 1h --networks 203.0.113.0/24`,
    `service set ${other} --via ${NAME} --target 10.0.0.7:5432`,
    `endpoint block ${other} --reason abuse`,
    `listener set ${tunnel.agent.listener_id} --weight 5`,
    `token revoke --sub ${other}`,
    `release publish ${release.dir}/piko.sig`,
    `rollout set ${NAME} --percent 10`,
    `tenant create ${NAME} --auth.hmac-secret-key ${'t'.repeat(32)}`,
  ])
    screen += `$ ${line.slice(0, 70)}\n${await piko(line)}`
  await request()
  const values = { '<tunnel>': tunnel.id, '<node|local>': 'local', '<url>': `http://${NAME}.test/` }
  for (const { words, routes = [], arguments: argument, replacedBy } of await loadAllCommands()) {
    const isRead = routes[0]?.startsWith('GET') && !['watch', 'openapi'].includes(words[1])
    if (!isRead || replacedBy !== undefined) continue
    const line = [...words, argument && (values[argument] ?? NAME)].join(' ').trim()
    screen += `$ ${line}\n${await piko(line)}`
    expect(await json(line)).toBeTypeOf('object')
  }
  // A temporary path is as long as the machine makes it.
  expect(screen.split('\n').filter((row) => row.length > 80 && !/\/\S{50}/.test(row))).toEqual([])
  expect(screen).not.toMatch(/undefined|\[object/)
  expect(await json('listener list')).toMatchObject([{ endpoint_id: NAME, weight: 5 }])
  expect(await json('endpoint list --blocked')).toMatchObject([{ endpoint_id: other }])
  expect(await json('config openapi')).toHaveProperty('paths')
})

test('an empty list is a notice on a terminal, and [] in JSON', async () => {
  const { run, json } = await start()
  expect(await run('endpoint list')).toEqual({
    code: 0,
    stdout: '',
    stderr: 'No endpoints found.\n',
  })
  expect(await json('endpoint list')).toEqual([])
})

test("rule list --tenant shows the rules that apply to the tenant's endpoints", async () => {
  const { piko, json } = await start()
  for (const flags of ['a', 'b --tenant acme', 'c --tenant ac*', 'd --tenant globex'])
    await piko(`rule set ${flags} --endpoint web --yes`)
  expect((await json('rule list --tenant acme')).map(({ name }) => name)).toEqual(['b', 'c'])
})

test('rule set needs --yes to override a stricter rule, and update keeps other settings', async () => {
  const { run, piko, json } = await start()
  await piko('rule set payroll --endpoint dev-payroll')
  const line = 'rule set dev --endpoint dev-* --allow public'
  expect(await run(line)).toEqual({
    code: 1,
    stdout: '',
    stderr: expect.stringMatching(/payroll.*--yes/s),
  })
  expect(await json('rule list')).toHaveLength(1)
  expect(await piko(`${line} --yes`)).toContain('rule "dev" created')
  expect(await piko(line)).toContain('unchanged')
  await piko('rule update dev --rate 5/s --endpoint web')
  expect(await json('rule get dev')).toMatchObject({ allow: ['public'], rate: '5/s' })
  expect((await run('rule update dev --endpoint dev-*')).code).toBe(1)
  await piko('rule update dev --unset rate')
  expect(await piko('rule history dev -o wide')).toMatch(/local.*rate: "5\/s" -> unset/)
})

test('a repeated flag does not silently lose a value', async () => {
  const { run } = await start()
  const [flags, stderr] = [
    'a --endpoint a --path /a --path /b',
    expect.stringContaining('one value'),
  ]
  expect(await run(`rule set ${flags}`)).toMatchObject({ code: 2, stderr })
})

test('an unknown name gets a near match or a command, never an API route', async () => {
  const { run, piko } = await startFailing()
  await piko('rule set payroll --endpoint payroll')
  expect((await run('rule delete payrol')).stderr).toContain('did you mean "payroll"?')
  expect((await run(`endpoint block ${NAME}x`)).stderr).toContain(
    `never been seen; did you mean "${NAME}"?`,
  )
  for (const line of [
    'device delete x',
    'tenant delete x',
    'service delete x',
    'capture get x',
    'port close 1',
    'token restore sub:x',
    'ban delete 192.0.2.1',
    'node drain other',
    `listener reset ${'0'.repeat(32)}`,
  ]) {
    const { code, stderr } = await run(line)
    expect([code, stderr]).toEqual([
      1,
      expect.stringContaining(`see "piko ${line.split(' ')[0]} list"`),
    ])
    expect(stderr).not.toContain('/api/')
  }
})

test('a tenant takes its settings from flags or a file, and a write shows no secret', async () => {
  const { node, run, piko, json } = await start()
  const [secret, directory] = ['t'.repeat(32), makeStateDir()]
  const [keyFile, file] = [`${directory}.key`, `${directory}.yaml`]
  writeFileSync(keyFile, `${secret}\n`)
  writeFileSync(file, `auth: { hmac_secret_key: ${secret}, leeway: 5s }\nlimits: { endpoints: 3 }`)
  const created = await piko(
    `tenant create acme --domains acme.test --auth.hmac-secret-key-file ${keyFile} ` +
      '--limits.bytes-per-second 1MiB',
  )
  expect(created).not.toContain(secret)
  expect((await json('tenant get acme')).limits).toMatchObject({ bytes_per_second: 1024 ** 2 })
  const token = await runPiko(`token create --key ${secret} --listen a`)
  const flags = [`--connect.token=${token.stdout.trim()}`, '--connect.tenant-id=acme']
  await startAgentOf(node.addresses.upstream, { port: 1 }, { endpointIds: ['a'], flags })
  await node.log.logged('upstream connected')
  expect((await run('endpoint get a')).stderr).toContain('--tenant acme')
  const { urls } = await json('endpoint get a --tenant acme')
  expect(urls).toEqual([`http://a.acme.test:${node.addresses.proxy.port}`])
  await piko('endpoint block b --tenant acme')
  expect(await piko('endpoint unblock b --tenant acme')).toContain('deleted block acme/b')
  // Without proxy.auth, the tenant's key protects nothing from clients.
  expect(await piko('endpoint get a --tenant acme')).toMatch(/access: +everybody/)
  expect(await piko(`tenant set acme --file ${file}`)).toMatch(/changed tenant acme.*endpoints/s)
  await piko('tenant update acme --limits.endpoints 7 --limits.connections 2')
  await piko('tenant update acme --limits.connections 0')
  expect((await json('tenant get acme')).limits).toMatchObject({ endpoints: 7, connections: 0 })
  expect((await run('tenant update acme')).stderr).toContain('name a setting')
})
