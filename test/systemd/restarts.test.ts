import { realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { getNodeBinary, IMAGE_BUILDS } from '../../scripts/release/node-builds.ts'
import { VERSION } from '#std/version.ts'
import { releases } from '../releases/releases.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { relabelBundle } from '../support/piko/releases.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { Host, makeNetwork, NODE_ADDRESS } from './host.ts'
import { bundleCommit, patchProgram } from './programs.ts'
import { startService, Traffic } from './traffic.ts'

/** Restarts and upgrades of a single node and its only agent. Each test continues from the last. */

const DOMAIN = 'piko.example.com'
const UNITS = { server: 'piko-server', agent: 'piko-agent@app' }
const ROLES = ['server', 'agent'] as const
type Role = (typeof ROLES)[number]
const FLAGS = {
  server: '--config.path /srv/piko/server.yaml',
  agent: '--config.path /etc/app/app.yaml --connect.token-file /etc/app.token',
}
const PATCHES = {
  current: '',
  exits: 'console.error("broken at startup"); process.exit(1)',
  crashes: 'setInterval(() => { console.error("late crash"); process.exit(1) }, 6000)',
  hangs: `process.on('SIGTERM', () => {}); console.error('hanging')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)`,
  // The containers have no memory controller. Without a cgroup, Piko asks Node for the limit.
  'low-memory': `process.constrainedMemory = () => 400 * 2 ** 20
    const files = require('node:fs'), read = files.readFileSync
    files.readFileSync = (path, ...rest) =>
      path === '/proc/self/cgroup' ? '' : read(path, ...rest)`,
}
const SSH = `ssh -tt -o StrictHostKeyChecking=no -o ProxyCommand='/opt/current forward stdio %h \
  --connect.url https://${DOMAIN} --connect.token-file client.token' app--ssh`
const RESTORED = 'The previous installation was restored, and is ready'

let hosts: Record<Role, Host>
let server: Host
let traffic: Traffic
let stopShared: () => Promise<void>

const installLine = (role: Role, program: string, flags = '') =>
  `sudo /opt/${program} install ${role} ${FLAGS[role]} ${flags}`
const install = async (role: Role, program: string, flags = '') =>
  hosts[role].must(installLine(role, program, flags))
const mainPid = (role: Role) => `$(systemctl show --value -p MainPID ${UNITS[role]})`
const listSockets = async () =>
  server.must(`systemctl list-sockets --no-legend 'piko-*' | cut -d ' ' -f 1 | sort | xargs`)

/** The unit, the running program and its arguments, the secrets, and the command in PATH. */
const snapshot = async (role: Role) =>
  hosts[role].must(`systemctl cat ${UNITS[role]}; ps -o args= -p ${mainPid(role)}
    find /usr/local/{bin/piko,lib/piko/} /etc -type f -path '*/piko*' ! -name '*.socket' | sort |
      xargs sha256sum`)

async function bootHosts(pebble: Pebble): Promise<void> {
  const release = bundleCommit(releases().find(({ version }) => version === '0.4.0').commit)
  const latest = bundleCommit(releases().at(-1).commit)
  const previous = bundleCommit('HEAD~')
  makeNetwork()
  server = await Host.create('node')
  hosts = { server, agent: await Host.create('device', 20) }
  // Unlike Node 20, the image's Node re-executes itself to fit a memory limit.
  server.copy(getNodeBinary(IMAGE_BUILDS[process.arch]), '/usr/bin/node')
  hosts.agent.copy(process.execPath, '/usr/bin/node')
  server.copy(pebble.directoryCa, '/etc/pebble.pem')
  for (const host of Object.values(hosts)) {
    host.copy(release, '/opt/0.4.0')
    host.copy(latest, '/opt/latest')
    host.copy(previous, '/opt/previous')
    for (const [name, code] of Object.entries(PATCHES))
      host.save(`/opt/${name}`, patchProgram(code))
    host.save('/etc/hosts', `127.0.0.1 localhost node device\n${NODE_ADDRESS} ${DOMAIN}\n`)
    host.save('/usr/local/share/ca-certificates/pebble.crt', pebble.rootPem)
    await host.boot()
    await host.must('update-ca-certificates; chmod 755 /opt/* /usr/bin/node')
  }
}

beforeAll(async () => {
  let pebble: Pebble
  stopShared = await startShared(async () => {
    pebble = await Pebble.start({ httpPort: 80, tlsPort: 443 })
    await bootHosts(pebble)
    const listeners = [
      { endpoint_id: 'app', addr: await startService('app') },
      { endpoint_id: 'shop', addr: await startService('shop'), hosts: ['app.customer.com'] },
      { endpoint_id: 'app--ssh', addr: '127.0.0.1:22', protocol: 'tcp' },
    ]
    const connect = { url: `https://${DOMAIN}` }
    hosts.agent.save('/etc/app/app.yaml', JSON.stringify({ connect, listeners }))
  })
  // The unit of 0.4.0 cannot read files under /root on Debian 13.
  await server.must(`/opt/0.4.0 init --dir /srv/piko --domain ${DOMAIN} --email ops@example.com \\
    --acme.directory ${pebble.directory} --acme.root-cas /etc/pebble.pem`)
  await install('server', '0.4.0')
  // The installed command is that of 0.4.0.
  const token = 'piko token create --key-file /srv/piko/signing.pem --sub me'
  await server.must(`export PIKO_ADMIN_TOKEN=$(cat /srv/piko/admin.token)
    for name in app shop; do piko admin set-rule $name --endpoint $name --allow public; done
    ${token} --connect app--ssh > client.token
    ${token} --listen '*' --hosts app.customer.com > agent.token
    mkdir -p .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519`)
  hosts.agent.save('/etc/app.token', await server.must('cat agent.token'))
  hosts.agent.save('/root/.ssh/authorized_keys', await server.must('cat .ssh/id_ed25519.pub'))
  await eventually(async () => server.must(`curl -sS https://${DOMAIN}`))
  await install('agent', '0.4.0')
  traffic = new Traffic(pebble.rootPem, { [`app.${DOMAIN}`]: 'app', 'app.customer.com': 'shop' })
  await traffic.untilServed()
}, 600_000)

afterAll(async () => {
  await Promise.all(Object.values(hosts).map(async (host) => host.powerOff()))
  await stopShared()
})

/** Runs an action with open streams and an idle ssh session, and returns the failed requests. */
async function measure(title: string, action: () => Promise<unknown>): Promise<string[]> {
  await traffic.untilServed()
  await traffic.openStreams()
  const session = server.run(`${SSH} 'echo $$ > session.pid; exec sleep infinity'`)
  const pid = await eventually(async () => hosts.agent.must('grep . session.pid; rm session.pid'))
  const { count, failures, longestWaitMs } = await traffic.measure(action)
  process.stdout.write(
    `${title}: ${failures.length} of ${count} requests failed, longest wait ${longestWaitMs} ms\n`,
  )
  // The session survives a restart of the node.
  await hosts.agent.run(`kill ${pid}`)
  await session
  return failures
}

/** Runs an installation that must fail and change nothing, and returns its output. */
async function failInstall(role: Role, line: string): Promise<string> {
  const before = await snapshot(role)
  const { code, output } = await hosts[role].run(line)
  expect({ code, output }).toEqual({ code: 1, output: expect.stringContaining(RESTORED) })
  expect(await snapshot(role)).toBe(before)
  await traffic.untilServed()
  return output
}

describe('from 0.4.0', () => {
  test('a node that fails after loading its state is rolled back, and systemd releases the ports', async () => {
    expect(await failInstall('server', installLine('server', 'crashes'))).toContain('late crash')
    expect(await listSockets()).toBe('')
  })

  test('an agent is rolled back with its secrets', async () => {
    expect(await failInstall('agent', installLine('agent', 'exits'))).toContain('broken at startup')
  })

  // 0.4.0 refuses requests while it stops, so these failures are only reported.
  test.each(ROLES)('the first upgrade of the %s prints both versions', async (role) => {
    await measure(`upgrade of the ${role} from 0.4.0`, async () => {
      const change = role === 'agent' ? 'Added: +--connect.retry-refused' : 'No flags were changed'
      const summary = new RegExp(`from 0.4.0 .*to ${VERSION}.*\n  ${change}`)
      expect(await install(role, 'current')).toMatch(summary)
    })
  })
})

describe.each(ROLES)('no request fails or is misrouted while the %s', (role) => {
  test('is upgraded from the previous commit', async () => {
    await install(role, 'previous')
    expect(await measure(`upgrade of the ${role}`, async () => install(role, 'current'))).toEqual(
      [],
    )
  })

  test('restarts', async () => {
    const restart = async () => hosts[role].must(`systemctl restart ${UNITS[role]}`)
    expect(await measure(`restart of the ${role}`, restart)).toEqual([])
  })
})

describe('socket activation', () => {
  test('the sockets survive the re-exec for a memory limit, and workers serve them', async () => {
    expect(await install('server', 'low-memory', '--workers 2')).toMatch(/Added: +--workers=2/)
    const environ = await server.must(`tr '\\0' ' ' < /proc/${mainPid('server')}/environ`)
    expect(environ).toContain('--max-old-space-size=200')
    const worker = `$(pgrep --oldest --parent ${mainPid('server')})`
    expect(await server.must(`cat /proc/${worker}/environ`)).not.toContain('LISTEN_')
    const restart = async () => server.must('systemctl restart piko-server')
    expect(await measure('restart of the server with workers', restart)).toEqual([])
    await server.must(`kill -KILL ${mainPid('server')}`)
    await traffic.untilServed()
  })

  test('systemctl stop releases the ports, and connections do not start the node again', async () => {
    await install('server', 'current')
    expect(await listSockets()).toBe('127.0.0.1:8001 [::]:443 [::]:80')
    await server.must('systemctl stop piko-server; systemctl start piko-server')
    await traffic.untilServed()
    await traffic.openStreams()
    await traffic.measure(async () => {
      // The redirect port gets its first connection while the node is stopping.
      await server.must(`systemctl stop --no-block piko-server
        while [ ${mainPid('server')} != 0 ]; do curl -s http://127.0.0.1 || true; done`)
      expect((await server.run('curl -sv http://127.0.0.1')).output).toContain('refused')
      expect(await listSockets()).toBe('')
      expect((await server.run('systemctl is-active piko-server')).output).toBe('inactive')
      await server.must('systemctl start piko-server')
    })
  })

  test('an edited address takes effect at a restart, and gets its socket from piko install', async () => {
    await server.must(`sed -i 's/127.0.0.1:8001/"[::1]:8011"/' /srv/piko/server.yaml
      systemctl restart piko-server; curl -sS 'http://[::1]:8011'`)
    expect(await server.must('journalctl -u piko-server')).toMatch(/matches no configured.*:8001/)
    await install('server', 'current')
    expect(await listSockets()).toBe('[::1]:8011 [::]:443 [::]:80')
  })

  test('an upgrade to an address that the machine does not have is refused', async () => {
    const before = await snapshot('server')
    const line = installLine('server', 'current', '--proxy.bind-addr 198.18.0.99:443')
    const { code, output } = await server.run(line)
    expect(output).toContain('not assigned to this machine')
    expect([code, output.includes(RESTORED), await snapshot('server')]).toEqual([1, false, before])
    expect(await listSockets()).toBe('[::1]:8011 [::]:443 [::]:80')
    expect(await server.must(`systemctl list-units --failed --no-legend 'piko-*'`)).toBe('')
  })
})

describe('a failed upgrade ends with the old version serving', () => {
  test.each([
    ['server', 'exits', 'broken at startup'],
    ['server', 'crashes', 'late crash'],
    ['server', 'hangs', 'timed out'],
    ['agent', 'hangs', 'timed out'],
  ])('if the %s %s', async (role: Role, program, reason) => {
    expect(await failInstall(role, installLine(role, program))).toContain(reason)
  })

  test('if a new port is in use, without a restart', async () => {
    const pid = await server.must(`echo ${mainPid('server')}`)
    const result = await server.run(installLine('server', 'current', '--proxy.redirect-addr :22'))
    expect(result).toMatchObject({
      code: 1,
      output: expect.stringContaining('22 is already in use'),
    })
    expect(await server.must(`echo ${mainPid('server')}`)).toBe(pid)
  })

  test('if the configuration file has a new address for the same port', async () => {
    await server.must(String.raw`sed -i 's/\[::1\]:8011/:8011/' /srv/piko/server.yaml`)
    expect((await server.run(installLine('server', 'exits'))).output).toContain(RESTORED)
    await server.must('curl -sS http://127.0.0.1:8011')
  })

  test('if the node rejects the new token of an agent', async () => {
    hosts.agent.save('/etc/wrong.token', 's3cret')
    const line = installLine('agent', 'current', '--connect.token-file /etc/wrong.token')
    const output = await failInstall('agent', line)
    expect(output).toMatch(/Changed: +the content of --connect.token-file/)
    expect(output).not.toContain('s3cret')
  })

  test('if the machine loses power while the new program starts', async () => {
    const unit = await server.must('systemctl cat piko-server')
    const since = await server.must('date +@%s')
    const upgrade = server.run(installLine('server', 'hangs'))
    await eventually(async () => server.must(`journalctl --since ${since} | grep ': hanging'`))
    await server.cutPower()
    await upgrade
    await server.boot()
    await traffic.untilServed()
    expect(await server.must('systemctl cat piko-server')).toBe(unit)
  })
})

test.each([
  ['exits', RESTORED],
  ['current', 'It is ready'],
])("an upgrade through the agent's own tunnel outlives the session (%s)", async (program, text) => {
  const cursor = 'journalctl -t piko-install --cursor-file cursor'
  await hosts.agent.must(cursor)
  const session = await server.run(`${SSH} ${installLine('agent', program)}`)
  expect(session).toEqual({ code: 255, output: expect.stringContaining('Starting') })
  // Kill what is left of the session, as logind does with KillUserProcesses.
  await hosts.agent.must('systemctl kill --signal KILL ssh; systemctl restart ssh')
  await eventually(async () => expect(await hosts.agent.must(cursor)).toContain(text))
  await traffic.untilServed()
})

test('after an upgrade by npm, the documented command installs the new version', async () => {
  const npm = realpathSync(join(dirname(process.execPath), 'npm'))
  server.copy(join(npm, '../..'), '/usr/lib/node_modules/npm')
  await server.must('ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/bin/npm')
  const installPackage = async (version: string) => {
    const manifest = { name: 'piko', version, bin: { piko: BUNDLE } }
    server.save('/srv/package/package.json', JSON.stringify(manifest))
    server.save(`/srv/package/${BUNDLE}`, relabelBundle(version))
    await server.must('cd /srv; tar -czf piko.tgz package; npm install --global --offline piko.tgz')
  }
  await installPackage('8.0.0')
  await server.must(
    `sudo env "PATH=$PATH" "$(npm prefix --global)/bin/piko" install server ${FLAGS.server}`,
  )
  await installPackage('9.0.0')
  const output = await server.must(`sudo piko install server ${FLAGS.server}`)
  expect(output).toMatch(/from 8\.0\.0 .*to 9\.0\.0/)
  expect(await server.must('journalctl -u piko-server')).toMatch(/node started.*9\.0\.0/)
})

test('the installer of the latest release downgrades both services', async () => {
  await server.must('sudo systemctl stop piko-server')
  const { version } = releases().at(-1)
  for (const role of ROLES) expect(await install(role, 'latest')).toContain(`to ${version}`)
  await traffic.untilServed()
})

test('uninstalling releases the ports and removes the units and the copy of the program', async () => {
  await install('server', 'current')
  await server.must('sudo piko uninstall server')
  expect((await server.run('curl -sv http://127.0.0.1')).output).toContain('refused')
  expect(await server.must(`find /etc /usr/local -name 'piko-server*'`)).toBe('')
})

test('the upgrade of an agent that cannot reach its node is kept', async () => {
  const { output } = await hosts.agent.run(installLine('agent', 'current', '--workers 2'))
  expect(output).toContain('is running, but has no tunnel yet')
  expect(await hosts.agent.must('cat /etc/systemd/system/piko-agent@app.service')).toContain(
    '--workers=2',
  )
})
