import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { createServer } from 'node:http'
import { connect, createServer as createTcpServer } from 'node:net'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { getNodeTarball, IMAGE_BUILDS } from '../../scripts/release/node-builds.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { relabelBundle } from '../support/piko/releases.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { findCommand } from './commands.ts'
import { HOME, Host, makeNetwork, NODE_ADDRESS, USER } from './host.ts'

/** A normal user runs the README's one-liner on devices. Each test continues from the last. */

const DOMAIN = 'piko.example.com'
const NAMES = ['system', 'home', 'none']
const UNIT = 'piko-agent@none'
const oneLiner = (listener: string) =>
  findCommand('README.md', 'curl -fsSL').replace('http my-app 3000', listener)

let server: Host
let devices: Record<string, Host>
let stopPebble: () => Promise<void>
let web: string
let nodeDownloadCount = 0

/** The npm registry, and the devices' web service. */
const httpServer = createServer((request, response) => {
  if (!request.url.endsWith('.tgz')) {
    response.end('hello')
    return
  }
  nodeDownloadCount += 1
  createReadStream(getNodeTarball(IMAGE_BUILDS[process.arch])).pipe(response)
})

const admin = async (line: string) =>
  server.must(`export PIKO_ADMIN_TOKEN=$(cat piko/admin.token); ${line}`)
const untilHello = async (name: string) =>
  eventually(async () => {
    const curl = `curl -sS -H "Authorization: Bearer $(cat client.token)" https://${name}.${DOMAIN}`
    expect(await server.must(curl)).toBe('hello')
  })
const ssh = async () =>
  server.run(`ssh -q -o StrictHostKeyChecking=no -o ProxyCommand='piko forward stdio %h \
    --connect.url https://${DOMAIN} --connect.token-file client.token' none--ssh uname -n`)

beforeAll(async () => {
  makeNetwork()
  await once(httpServer.listen(0, NODE_ADDRESS), 'listening')
  web = `${NODE_ADDRESS}:${httpServer.address().port}`
  let pebble: Pebble
  stopPebble = await startShared(async () => {
    pebble = await Pebble.start({ httpPort: 80, tlsPort: 443 })
  })
  server = await Host.create('server')
  server.copy(process.execPath, '/usr/bin/node')
  server.copy(BUNDLE, '/usr/bin/piko')
  server.copy(pebble.directoryCa, '/etc/pebble.pem')
  devices = {}
  for (const [i, name] of NAMES.entries())
    devices[name] = await Host.create(`device-${name}`, 41 + i)
  devices.system.installNode('system')
  devices.home.installNode('home')
  const hosts = `127.0.0.1 localhost server ${NAMES.map((name) => `device-${name}`).join(' ')}
    ${NODE_ADDRESS} ${DOMAIN} ${NAMES.map((name) => `${name}.${DOMAIN}`).join(' ')}\n`
  await Promise.all(
    [server, ...Object.values(devices)].map(async (host) => {
      host.save('/etc/hosts', hosts)
      host.save('/usr/local/share/ca-certificates/pebble.crt', pebble.rootPem)
      await host.boot()
      await host.must('update-ca-certificates')
    }),
  )
  await server.must(`chmod a+r /etc/pebble.pem
    ${findCommand('README.md', 'piko init')} \
      --acme.directory ${pebble.directory} --acme.root-cas /etc/pebble.pem
    piko install server --config.path piko/server.yaml --downloads.node-mirror http://${web}
    piko token create --key-file piko/signing.pem --sub me --connect '*' > client.token
    mkdir -p .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519`)
  const key = await admin(`piko join-key create --names '*' --uses 9 2>/dev/null`)
  for (const device of Object.values(devices)) device.save(`${HOME}/key`, key)
  devices.none.save('/root/.ssh/authorized_keys', await server.must('cat .ssh/id_ed25519.pub'))
  await eventually(async () => server.must(`curl -fsS https://${DOMAIN}/piko/v1/install.sh`))
}, 600_000)

afterAll(async () => {
  await Promise.all([server, ...Object.values(devices)].map(async (host) => host.powerOff()))
  await stopPebble()
  httpServer.close()
})

test('a refused first install leaves no service', async () => {
  const line = oneLiner(`http none ${web} --join-key-file wrong`)
  const output = expect.stringMatching(/unknown join key[^]*was refused/)
  expect(await devices.none.run(`echo x > wrong; ${line}`, USER)).toEqual({ code: 1, output })
  const leftovers = await devices.none.must(`pgrep -u piko-agent-none || true
    find /etc /run/systemd/system.control /usr/local -name 'piko-agent*'`)
  expect(leftovers).toBe('')
})

test.each(NAMES)('the one-liner installs an agent (Node: %s)', async (name) => {
  const output = await devices[name].must(oneLiner(`http ${name} ${web}`), USER)
  expect(output).toMatch(/It is ready[^]*Updates: +off; .*--update-key/)
  await untilHello(name)
  expect(nodeDownloadCount).toBe(1)
})

test('a second one-liner adds ssh beside the web service', async () => {
  const line = oneLiner('tcp none--ssh 22').replace('--join-key-file key', '')
  const output = await devices.none.must(line, USER)
  expect(output).toMatch(/Set: +listener none--ssh\n +Kept: +listener none\nStarting/)
  await untilHello('none')
  expect(await ssh()).toEqual({ code: 0, output: 'device-none' })
  expect(nodeDownloadCount).toBe(1)
})

test.each([
  ['tcp forbidden 22 --connect.name none', /endpoint not permitted[^]*restored, and is ready/],
  ['tcp none--db 22 --name db --state-dir /var/lib/piko-agent-none', /cannot share/],
])('"%s" fails, and leaves the agent as it was', async (listener, message) => {
  const show = `systemctl cat 'piko-*'; stat -c %U /var/lib/piko-agent-none/agent.key`
  const before = await devices.none.must(show)
  expect((await devices.none.run(oneLiner(listener), USER)).output).toMatch(message)
  expect(await devices.none.must(show)).toBe(before)
  await untilHello('none')
})

test('a change of listeners keeps the program, and any other rerun installs its own', async () => {
  const device = devices.system
  const install = async (program: string, listener: string) =>
    device.must(`${program} install agent ${listener} --connect.url https://${DOMAIN}`)
  const program = '$(grep -oP "^ExecStart=\\K\\S+" /etc/systemd/system/piko-agent@system.service)'
  const show = async () =>
    device.must(`piko version; ${program} version; cd $(dirname ${program})
      cat previous/piko updates.json`)
  device.save('/opt/new', relabelBundle('9.0.0'))
  device.copy(BUNDLE, '/opt/old')
  await device.must('piko key generate update.pem --public-key-file update.pub')
  await install('node /opt/new', `http system ${web} --update-key update.pub`)
  await device.must(`cd $(dirname ${program}); mkdir previous; echo kept > previous/piko`)
  const before = await show()
  const output = await install('node /opt/old', 'tcp system--ssh 22')
  expect(output).toMatch(/keeps version 9\.0\.0[^]*Starting[^]*Updates: +automatic/)
  expect(await install('piko', 'tcp system--ssh 22')).toMatch(/Nothing changes.\nReloading/)
  expect(await show()).toBe(before)
  expect(await install('node /opt/old', 'tcp system--ssh 22')).toMatch(/Downgrading .* from 9/)
  await untilHello('system')
})

test("a second region's command does not replace the agent", async () => {
  const show = `systemctl cat 'piko-*'; systemctl show -p MainPID piko-agent@home`
  const before = await devices.home.must(show)
  const line = oneLiner(`http home ${web} --connect.url https://eu.${DOMAIN}`)
  const result = await devices.home.run(`echo other > eu; ${line} --join-key-file eu`, USER)
  expect(result).toEqual({ code: 2, output: expect.stringContaining('--name home-2') })
  expect(await devices.home.must(show)).toBe(before)
})

/** Starts an echo server for a network agent to reach, and a forward to it. */
async function startTarget(endpoint: string) {
  const sockets = new Set()
  const target = createTcpServer((socket) => {
    sockets.add(socket.on('close', () => sockets.delete(socket)).on('error', () => {}))
    socket.pipe(socket)
  })
  await once(target.listen(0, NODE_ADDRESS), 'listening')
  const { port } = target.address()
  const address = `${NODE_ADDRESS}:${port}`
  await server.must(`piko token create --key-file piko/signing.pem --sub me \
      --connect ${endpoint} --targets ${address} > /srv/${port}.token
    systemd-run --unit forward-${port} piko forward tcp 127.0.0.1:${port} ${endpoint} \
      --target ${address} --connect.url https://${DOMAIN} --connect.token-file /srv/${port}.token`)
  onTestFinished(async () => {
    await server.must(`systemctl stop --no-block forward-${port}`)
    target.close()
  })
  /** Resolves with a function that tells whether the new connection still gets an echo. */
  const open = async () => {
    const client = connect(port, '127.0.0.1').on('error', () => {})
    onTestFinished(() => client.destroy())
    const echoes = async () =>
      !client.destroyed &&
      new Promise((resolve) => {
        client.once('data', () => resolve(true)).once('close', () => resolve(false))
        client.write('x')
      })
    if (!(await echoes())) throw new Error(`${address} is not reachable`)
    return echoes
  }
  return { address, sockets, open }
}

test('a narrower allowlist closes only the connections to the removed host', async () => {
  const [kept, removed] = [await startTarget('site'), await startTarget('site')]
  const install = (flags: string) => oneLiner(`network site --allow ${kept.address}${flags}`)
  const show = async () =>
    devices.home.must('systemctl show -p MainPID piko-agent@site; cat /etc/piko-agent-site.d/*')
  await devices.home.must(install(`,${removed.address}`), USER)
  const [keptEchoes] = await Promise.all([eventually(kept.open), eventually(removed.open)])
  const pid = (await show()).split('\n')[0]
  expect(await devices.home.must(install(''), USER)).toContain('without a restart')
  expect([removed.sockets.size, await keptEchoes()]).toEqual([0, true])
  await expect(removed.open()).rejects.toThrow('not reachable')

  // The server refuses both: a new endpoint, and a host name for a listener that works.
  await devices.home.must(oneLiner(`http site--web ${web}`), USER)
  const before = await show()
  for (const listener of ['tcp forbidden 22 --name site', `http site--web ${web} --hosts a.test`]) {
    const { output } = await devices.home.run(oneLiner(listener), USER)
    expect(output).toMatch(/did not apply the new listeners.*restored, and is ready/)
    expect(await show()).toBe(before)
  }
  expect([before.split('\n')[0], await keptEchoes()]).toEqual([pid, true])

  await devices.home.must(findCommand('docs/guides/customer-networks.md', 'sudo systemctl kill'))
  expect(kept.sockets.size).toBe(0)
  expect((await devices.home.run('systemctl is-active piko-agent@site')).code).toBe(3)
})

test('an agent that must restart for a narrower allowlist does not drain', async () => {
  const [kept, removed] = [await startTarget('lan'), await startTarget('lan')]
  const token = 'piko token create --key-file piko/signing.pem --sub me --listen lan 2>/dev/null'
  devices.home.save('/srv/token', await server.must(token))
  // A drain would outlast the test.
  const line = `piko install agent network lan --connect.url https://${DOMAIN} \
    --connect.token-file /srv/token --grace-period 1h --allow ${kept.address}`
  await devices.home.must(`${line},${removed.address}`)
  await eventually(removed.open)
  expect(await devices.home.must(line)).toContain('closes all open connections')
  expect(removed.sockets.size).toBe(0)
  await expect(removed.open()).rejects.toThrow('not reachable')
  await eventually(kept.open)
})

test('a removed device does not restart, and recovers when it is admitted again', async () => {
  const show = async () => devices.none.must(`systemctl show -p StatusText,NRestarts ${UNIT}`)
  await admin('piko device revoke none')
  await devices.none.must(`systemctl restart ${UNIT}`)
  await eventually(async () => expect(await show()).toContain('StatusText=refused'))
  await admin('piko device delete none')
  await untilHello('none')
  expect(await show()).toContain('NRestarts=0')
})

test('listeners can be removed, and the service is removed with the last one', async () => {
  await devices.none.must('sudo piko uninstall agent --endpoint none--ssh', USER)
  await untilHello('none')
  expect((await ssh()).code).toBe(255)
  const output = await devices.none.must('sudo piko uninstall agent --endpoint none', USER)
  expect(output).toContain(`Removed ${UNIT}`)
})
