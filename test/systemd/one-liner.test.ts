import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { createServer } from 'node:http'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { getNodeTarball, IMAGE_BUILDS } from '../../scripts/release/node-builds.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble } from '../support/tls/pebble.ts'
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
  server = new Host('server')
  server.copy(process.execPath, '/usr/bin/node')
  server.copy(BUNDLE, '/usr/bin/piko')
  server.copy(pebble.directoryCa, '/etc/pebble.pem')
  devices = Object.fromEntries(NAMES.map((name, i) => [name, new Host(`device-${name}`, 41 + i)]))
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
  expect(await devices[name].must(oneLiner(`http ${name} ${web}`), USER)).toContain('It is ready')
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
