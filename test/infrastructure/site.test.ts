import { execFile } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { TwoSwitchNetwork, whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/**
 * One agent for a site, each host in a network namespace. The cloud has no route into the site:
 *
 *     cloud: clients ─▶ n2 ─▶ n1 ◀── gateway 10.0.0.2 ─┬─ db 10.0.0.7
 *                                    (the agent)       └─ web 10.0.0.8, 10.0.1.9, 169.254.0.7
 */

skipTestsIf(whyNoNamespaces() ?? whyNoPostgres())

/** The proxy ports of the node with the tunnel, and of one that relays. */
const PROXIES = ['http://127.0.0.1:8000', 'http://127.0.0.1:9000']

const NAMES = {
  'web.corp.test': [['10.0.0.8']],
  'inside.test': [['10.0.0.8']],
  'outside.test': [['10.0.1.9']],
  'both.test': [['10.0.1.9', '127.0.0.1', '10.0.0.8']],
  'changing.test': [['10.0.0.8'], ['10.0.1.9']],
  'loop.corp.test': [['127.0.0.1']],
  'zero.corp.test': [['0.0.0.0']],
  'link.corp.test': [['169.254.0.7']],
  'a.b.corp.test': [['10.0.1.9']],
}

/** The machine's own proxy is out of reach, and would be the wrong way. */
const NO_PROXY = { no_proxy: '*', NO_PROXY: '*' }

const OUTSIDE = ['10.0.0.8:81', '10.0.1.9:80', '169.254.0.7:80', '127.0.0.1:80']

/** Targets that lead to one of OUTSIDE for a program that just dials them. */
const REFUSED = {
  403: [
    OUTSIDE,
    ['web.corp.test:81', '0.0.0.0:80', '[::ffff:10.0.1.9]:80', '[::ffff:a00:109]:80'],
    ['[::ffff:127.0.0.1]:80', 'localhost:80', 'outside.test:80', 'OUTSIDE.test.:80'],
    ['loop.corp.test:80', 'zero.corp.test:80', 'link.corp.test:80', 'a.b.corp.test:80'],
  ].flat(),
  400: ['012.0.1.9:80', '0xa.0.1.9:80', '10.0.265:80', '167772425:80', '127.1:80', '0:80'],
}

async function startSite() {
  const network = new TwoSwitchNetwork(4, 0, 'all-hosts')
  onTestFinished(() => network.remove())
  const [cloud, gateway, db, web] = network.hosts
  network.addAddresses(gateway, '10.0.0.2/16', '169.254.0.2/16')
  network.addAddresses(db, '10.0.0.7/16')
  network.addAddresses(web, '10.0.0.8/16', '10.0.1.9/16', '169.254.0.7/16')
  network.useOwnNameServer(gateway)
  const start = (host, args) => new RunningProgram(args, NO_PROXY, network.runOn(host))
  const piko = (host, line) => start(host, [BUNDLE, ...line.split(' ')])
  /** Resolves with the output of a command, also if it fails. */
  const run = async (host, ...command) => {
    const [program, ...args] = [...network.runOn(host), ...command]
    const env = { PATH: process.env['PATH'] }
    return new Promise((resolve) =>
      execFile(program, args, { env }, (_, out) => resolve(out.trim())),
    )
  }
  const hosts = [gateway, web].map((host) =>
    start(host, ['test/support/network/site-host.js', JSON.stringify(NAMES)]),
  )
  const server = 'server --cluster.secret=a-secret-of-at-least-thirty-two-bytes --cluster.node-id'
  const local = '--admin.bind-addr=127.0.0.1:8002 --cluster.gossip.bind-addr=127.0.0.1:8003'
  const n1 = piko(cloud, `${server}=n1 ${local} --state-dir=${makeStateDir()}`)
  const postgres = await startPostgres(undefined, network.runOn(db))
  await Promise.all([n1.line(/"node started"/), ...hosts.map(async (host) => host.line(/ready/))])
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
    .map((port, i) => `--${port}.bind-addr=127.0.0.1:${9000 + i}`)
    .join(' ')
  piko(cloud, `${server}=n2 --cluster.join=127.0.0.1:8003 ${ports}`)
  const database = `10.0.0.7:${postgres.port}`
  const allow = `--allow=${database},10.0.0.0/24:80,*.corp.test:80`
  const connect = `--connect.url=http://${cloud.address}:8001 --connect.tunnels=1`
  piko(gateway, `agent network site-a ${allow} ${connect}`)
  const curl = async (...args) => run(cloud, 'curl', '-s', ...args)
  /** The status of the handshake for a target, with nothing in front that checks it. */
  const statusOf = async (proxy, target) => {
    const fields = [
      'Connection: Upgrade',
      'Upgrade: websocket',
      'Sec-WebSocket-Version: 13',
      'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
      `x-piko-target: ${target}`,
    ].map((field) => `-H${field}`)
    return curl('-m30', '-o/dev/null', '-w%{http_code}', ...fields, `${proxy}/_piko/v1/tcp/site-a`)
  }
  await eventually(async () => expect(await statusOf(PROXIES[1], '10.0.0.8:81')).toBe('403'))
  /** Starts a forward and resolves with its port. */
  const forward = async (what, proxy, ...flags) => {
    const line = [`forward ${what} --connect.url=${proxy}`, ...flags].join(' ')
    return (await piko(cloud, line).line(/"forwarding","addr":"127.0.0.1:(\d+)"/))[1]
  }
  const psql = async (port) =>
    run(
      cloud,
      'psql',
      `postgres://postgres@127.0.0.1:${port}`,
      '-XAtc',
      'select inet_server_addr()',
    )
  const addService = async (name, target, protocol) => {
    const create = `service create ${name} --via=site-a --target=${target}`
    await piko(cloud, `${create} --protocol=${protocol}`).line(/^service ".*" created/)
  }
  return { gateway, hosts, database, run, curl, psql, forward, statusOf, addService }
}

test('psql and curl reach two hosts through one network agent, and nothing outside its allowlist', async () => {
  const site = await startSite()
  const { gateway, hosts, database, run, curl, psql, forward, statusOf, addService } = site
  expect(await curl('http://10.0.0.8')).toBe('')
  // The gateway itself reaches them all.
  for (const target of OUTSIDE) {
    expect(await run(gateway, 'curl', '-s', `http://${target}`)).toBe(target.split(':')[0])
  }

  await Promise.all([
    addService('db', database, 'tcp'),
    addService('web', 'web.corp.test:80', 'http'),
    addService('outside', 'outside.test:80', 'http'),
  ])

  for (const proxy of PROXIES) {
    const [toDatabase, toWeb, socks, toService] = await Promise.all([
      forward('tcp 0 site-a', proxy, `--target=${database}`),
      forward('tcp 0 site-a', proxy, '--target=web.corp.test:80'),
      forward('socks 0 site-a', proxy),
      forward('tcp 0 db', proxy),
    ])
    await eventually(async () => {
      expect(await psql(toService)).toBe('10.0.0.7')
      expect(await curl('-Hx-piko-endpoint: web', proxy)).toBe('10.0.0.8')
      expect(await curl('-Hx-piko-endpoint: outside', proxy)).toContain('does not allow')
    })
    expect(await psql(toDatabase)).toBe('10.0.0.7')
    expect(await curl(`http://127.0.0.1:${toWeb}`)).toBe('10.0.0.8')
    for (const scheme of ['socks5h', 'http']) {
      const through = async (target) => curl('-px', `${scheme}://127.0.0.1:${socks}`, target)
      for (const host of ['10.0.0.8', 'web.corp.test', 'inside.test', 'both.test']) {
        expect([host, await through(host)]).toEqual([host, '10.0.0.8'])
      }
      for (const target of OUTSIDE) expect(await through(target)).toBe('')
    }
    for (const [status, targets] of Object.entries(REFUSED)) {
      for (const target of targets)
        expect([target, await statusOf(proxy, target)]).toEqual([target, status])
    }
    if (proxy !== PROXIES[1]) continue
    const changing = ['-x', `socks5h://127.0.0.1:${socks}`, 'changing.test']
    expect([await curl(...changing), await curl(...changing)]).toEqual(['10.0.0.8', ''])
  }

  // Each host prints in order, so all connections are known when it has printed a last one.
  const last = ['127.0.0.2:81', '10.0.1.9:81']
  for (const [i, host] of hosts.entries()) {
    await run(gateway, 'curl', '-s', last[i])
    await host.line(new RegExp(last[i]))
  }
  const ends = await Promise.all(hosts.map(async (host) => host.stop('SIGKILL')))
  const dialled = ends.flatMap(({ stdout }) => stdout.match(/(?<=connection ).*/g))
  const others = dialled.filter((target) => target !== '10.0.0.8:80')
  expect(new Set(others)).toEqual(new Set([...OUTSIDE, ...last]))
  expect(others).toHaveLength(OUTSIDE.length + last.length)
}, 600_000)
