import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { sha256 } from '../../scripts/release/archive.ts'
import { buildExecutables } from '../../scripts/release/executables.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { VERSION } from '#std/version.ts'
import { releases } from '../releases/releases.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { findCommand, SUDO_PIKO } from './commands.ts'
import { Host, makeNetwork, NODE_ADDRESS } from './host.ts'

/** From `piko init` to services that outlast a reboot. Each test goes on from the one before. */

const DOMAIN = 'piko.example.com'
/** The home folders of root and of another user. */
const [ROOT, HOME] = ['/root', join('/home', 'ann')]
/** Root's Node comes from nvm, in a folder that a service does not see. */
const NVM = '/root/.nvm/bin'

let server: Host
let pumps: Record<string, Host>
let pebble: Pebble
let stopPebble: () => Promise<void>
const hosts = () => [server, ...Object.values(pumps)]

const ofGuide = (prefix: string) => findCommand('docs/deploy/systemd.md', prefix)

/** The folder of a release, with the executable for this machine. */
async function release(): Promise<string> {
  const [workDir, outDir] = ['work', 'out'].map((name) =>
    mkdtempSync(join(tmpdir(), `piko-${name}-`)),
  )
  const only = `linux-${process.arch}`
  const [archive] = await buildExecutables(VERSION, { bundlePath: BUNDLE, workDir, outDir, only })
  const sum = sha256(readFileSync(archive))
  writeFileSync(join(outDir, 'checksums.txt'), `${sum}  ${basename(archive)}\n`)
  return outDir
}

/** Answers at port 8080 with the machine's name. */
function addService(host: Host): void {
  host.save(
    '/usr/local/bin/hello',
    String.raw`sed -n '/^\r$/q'; printf 'HTTP/1.0 200 OK\r\n\r\nhello from %s' "$(uname -n)"`,
  )
  const units = '/etc/systemd/system'
  const socket = 'ListenStream=8080\nAccept=yes\n[Install]\nWantedBy=sockets.target'
  host.save(`${units}/hello.socket`, `[Socket]\n${socket}\n`)
  const service = 'ExecStart=/bin/sh /usr/local/bin/hello\nStandardInput=socket'
  host.save(`${units}/hello@.service`, `[Service]\n${service}\n`)
}

beforeAll(async () => {
  makeNetwork()
  stopPebble = await startShared(async () => {
    pebble = await Pebble.start({ httpPort: 80, tlsPort: 443 })
  })
  server = await Host.create('server')
  pumps = {
    'pump-17': await Host.create('with-node', 17),
    'pump-18': await Host.create('without-node', 18),
  }
  server.copy(process.execPath, `${NVM}/node`)
  server.copy(BUNDLE, `${NVM}/piko`)
  server.copy(await release(), '/opt/piko')
  server.copy(pebble.directoryCa, `${ROOT}/pebble.pem`)
  server.save('/root/.profile', `PATH=${NVM}:$PATH\n`)
  pumps['pump-17'].copy(process.execPath, '/usr/bin/node')
  const names = ['', 'pump-17.', 'pump-18.', 'piko-doctor.'].map((name) => name + DOMAIN)
  const addresses = `127.0.0.1 localhost server with-node without-node`
  await Promise.all(
    hosts().map(async (host) => {
      host.save('/etc/hosts', `${addresses}\n${NODE_ADDRESS} ${names.join(' ')}\n`)
      host.save('/usr/local/share/ca-certificates/pebble.crt', pebble.rootPem)
      addService(host)
      await host.boot()
      await host.must('update-ca-certificates; systemctl enable --now hello.socket')
    }),
  )
}, 600_000)

afterAll(async () => {
  await Promise.all(hosts().map(async (host) => host.powerOff()))
  await stopPebble()
})

const admin = async (line: string) =>
  server.must(`export PIKO_ADMIN_TOKEN=$(cat piko/admin.token); ${line}`)

const request = async (endpoint: string, flags = '') =>
  server.must(`curl -sS -w ' %{http_code}' ${flags} https://${endpoint}.${DOMAIN}`)

/** Waits until both endpoints answer a client with a token. */
async function untilHello(): Promise<void> {
  const token = '-H "Authorization: Bearer $(cat client.token)"'
  await eventually(async () => {
    expect(await request('pump-17', token)).toBe('hello from with-node 200')
    expect(await request('pump-18', token)).toBe('hello from without-node 200')
  })
}

const mainPid = (unit: string) => `$(systemctl show --value -p MainPID ${unit})`
const userOf = async (host: Host, unit: string) => host.must(`ps -o user:32= -p ${mainPid(unit)}`)

describe('a node set up by piko init, with agents from the one-line installer', () => {
  test('the install command that piko init prints starts the node as a systemd service', async () => {
    const authority = `--acme.directory ${pebble.directory} --acme.root-cas pebble.pem`
    const printed = await server.must(`${ofGuide('piko init')} ${authority}`)
    const [install] = /sudo .* install server .*/.exec(printed)
    await server.must('chmod -R a+rX /opt/piko')
    await server.must(`sed -i 's|^downloads:|&\\n  dir: /opt/piko|' piko/server.yaml`)
    expect(await server.must(install)).toContain(`edit ${ROOT}/piko/server.yaml`)
    expect(await userOf(server, 'piko-server')).toBe('piko-server')
    await eventually(async () =>
      expect(await admin('piko server doctor')).toContain('No problems found.'),
    )
  })

  test('the systemd service can read only its own config files, not the signing key or the rest of the home directory', async () => {
    const asService = `nsenter -m -t ${mainPid('piko-server')} -S $(id -u piko-server) \\
      -G $(id -g piko-server) find /root -maxdepth 2 -type f -readable -printf '%P\\n' | sort`
    expect((await server.must(asService)).split('\n')).toEqual([
      'pebble.pem',
      'piko/admin-public.pem',
      'piko/cluster.secret',
      'piko/public.pem',
      'piko/server.yaml',
    ])
    expect(await server.must('stat -c %a /root piko/signing.pem')).toBe('700\n600')
  })

  test.each([
    ['pump-17', '#!/u'],
    ['pump-18', '\u007fELF'],
  ])('the one-line installer installs and enrolls the agent %s', async (name, beginning) => {
    const pump = pumps[name]
    const key = await admin(`piko join-key create --names 'pump-*' 2>/dev/null`)
    pump.save(`${ROOT}/key`, key)
    const line = ofGuide('curl -fsSL').replace('pump-17', name)
    expect(await pump.must(line)).toContain('It is ready')
    expect(await pump.must('head -c 4 /usr/local/bin/piko')).toBe(beginning)
    expect(await userOf(pump, `piko-agent@${name}`)).toBe(`piko-agent-${name}`)
    const shown = await pump.must('cat /etc/systemd/system/piko-*; ps -eo args')
    expect(shown).not.toContain(key)
    // A second run upgrades, and needs no key.
    expect(await pump.must(`rm key; ${line}`)).toContain('It is ready')
    const other = await pump.run(`${line} --connect.name pump-0`)
    expect(other.output).toContain('use a different --name for another agent')
  })

  test('a request over verified HTTPS, an access rule, a block and a backup all work', async () => {
    const token = `piko token create --key-file piko/signing.pem --sub me --connect 'pump-*'`
    await server.must(`${token} > client.token`)
    await untilHello()
    expect(await request('pump-17')).toMatch(/ 401$/)
    await admin('piko rule set pump-17 --endpoint pump-17 --allow public')
    expect(await request('pump-17')).toBe('hello from with-node 200')
    await admin('piko endpoint block pump-17 --for 2h --reason abuse')
    expect(await request('pump-17')).toMatch(/ 403$/)
    await admin('piko endpoint unblock pump-17; piko endpoint block orders --for 2h --reason abuse')
    await admin(`openssl rand -hex 32 > passphrase.txt
      piko backup create piko.backup --passphrase-file passphrase.txt; test -s piko.backup`)
  })

  test('the whole setup survives a reboot of every machine, even if the agents start first', async () => {
    const orders = pebble.orders.length
    await Promise.all(hosts().map(async (host) => host.powerOff()))
    await Promise.all(Object.values(pumps).map(async (host) => host.boot()))
    expect(await pumps['pump-17'].must('systemctl status piko-agent@pump-17')).toContain(
      'Status: "not connected"',
    )
    await server.boot()
    await untilHello()
    expect(await request('pump-17')).toBe('hello from with-node 200')
    expect(await admin('piko endpoint list --blocked')).toContain('orders')
    expect(pebble.orders).toHaveLength(orders)
  })

  test('systemctl reload applies a config edit, even right after a restart', async () => {
    await server.must(`systemctl restart piko-server
      printf 'grace_period: 30s\\n' | cat piko/server.yaml - > piko/new
      mv piko/new piko/server.yaml
      systemctl reload piko-server`)
    await eventually(async () =>
      expect(await server.must('journalctl -u piko-server')).toMatch(/reloaded.*grace_period/),
    )
    expect(await server.must('systemctl show -p NRestarts piko-server')).toBe('NRestarts=0')
  })

  test('a reinstall follows no symlinks in the state directory, and a failed one reports the reason', async () => {
    const install = ofGuide(`${SUDO_PIKO} install server`)
    await server.must(`ln -s ${ROOT}/piko/signing.pem piko/state/a; ln -s /etc piko/state/b`)
    const failed = await server.run(`${install} --admin.bind-addr :8080`)
    expect(failed).toMatchObject({
      code: 1,
      output: expect.stringMatching(/admin port.*8080 is already in use/),
    })
    await server.must(install)
    expect(await server.must('stat -c %U piko/signing.pem /etc/passwd')).toBe('root\nroot')
    await untilHello()
  })

  test('installing an agent that needs approval prints its fingerprint, and the agent connects once approved', async () => {
    const pump = pumps['pump-18']
    pump.save(
      `${ROOT}/key`,
      await admin('piko join-key create --names valve --approve 2>/dev/null'),
    )
    const line = `sudo piko install agent http valve 8080 --connect.url https://${DOMAIN}`
    const waiting = await pump.run(`${line} --join-key-file key --workers 2`)
    expect(waiting).toMatchObject({ code: 1, output: expect.stringContaining('fingerprint') })
    await admin('piko device approve valve')
    await eventually(async () =>
      expect(await pump.must('systemctl status piko-agent@valve')).toContain('Status: "ready"'),
    )
  })

  test('uninstall keeps the state, and reinstalled services resume from it', async () => {
    const pump = pumps['pump-17']
    await pump.must(`${ofGuide(`${SUDO_PIKO} uninstall agent`)}; ! pgrep -u piko-agent-pump-17`)
    await server.must(`${ofGuide(`${SUDO_PIKO} uninstall server`)}; ! pgrep -u piko-server`)
    await server.must(ofGuide(`${SUDO_PIKO} install server`))
    await pump.must(`sudo piko install agent http pump-17 8080 --connect.url https://${DOMAIN}`)
    expect(await admin('piko endpoint list --blocked')).toContain('orders')
    await untilHello()
  })
})

describe('other ways to install a systemd service', () => {
  test.each([`/srv/closed/a 100% $HOME`, `${HOME}/piko`])(
    'piko install works for a node configured in %s',
    async (dir) => {
      const host = pumps['pump-17']
      const label = String.raw`a=%n $PATH "b" \n;`
      const output = await host.must(`dir=${shellQuote(dir)}
      mkdir -p "$dir/keys"; chmod -R go= "$dir/.."; cd "$dir"; umask 077
      openssl rand -hex 32 > keys/secret
      printf 'state_dir: state\\ncluster: { secret_file: keys/secret }\\n' > server.yaml
      piko install server --config.path server.yaml --workers 2 --admin.bind-addr 127.0.0.1:8002
      piko endpoint block kept --for 1h; systemctl restart piko-server
      piko endpoint list --blocked; ls state
      piko install agent http text 8080 --labels ${shellQuote(label)}
      tr '\\0' '\\n' < /proc/${mainPid('piko-agent@text')}/cmdline
      piko uninstall agent --name text; piko uninstall server`)
      expect(output).toMatch(/kept[^]*records\./)
      expect(output).toContain(`\n--labels=${label}\n`)
    },
  )

  test.each([
    [
      'systemd',
      `unshare -m sh -c 'mount -t tmpfs x /run; piko install server'`,
      'without "install"',
    ],
    ['root', 'sudo -u nobody piko install server', 'use sudo'],
  ])('without %s, piko install fails with instructions', async (_name, line, advice) => {
    const output = expect.stringContaining(advice)
    expect(await pumps['pump-18'].run(line)).toEqual({ code: 1, output })
  })

  test.each([
    [
      'fails once',
      '[ "$1" != --version ] && mkdir /tmp/failed && exit 1; /bin/systemd-notify "$@"',
    ],
    ['is from version 239 and loses every message', 'echo systemd 239'],
  ])('a service becomes ready if systemd-notify %s', async (_name, script) => {
    const host = pumps['pump-17']
    const stub = '/usr/local/bin/systemd-notify'
    host.save(stub, `#!/bin/sh\n${script}\n`)
    expect(await host.must(`chmod +x ${stub}; piko install server`)).toContain('It is ready')
    await host.must(`rm ${stub}; piko uninstall server`)
  })

  const file = 'deploy/systemd/piko-server.service'
  const { commit } = releases().find(({ version }) => version === '0.3.0')!
  test.each([
    ['current', readFileSync(file, 'utf8')],
    ['0.3.0', String(execFileSync('git', ['show', `${commit}:${file}`]))],
  ])(
    'piko install takes over a manually copied unit file (%s), or restores it on failure',
    async (_name, unit) => {
      const host = pumps['pump-18']
      host.save('/etc/systemd/system/piko-server.service', unit)
      host.save('/etc/piko/server.yaml', 'admin: { bind_addr: 127.0.0.1:8002 }\n')
      await host.must('systemctl daemon-reload; systemctl enable --now piko-server')
      await eventually(async () => host.must('piko endpoint block kept --for 1h'))
      const install = 'piko install server --config.path /etc/piko/server.yaml'
      expect((await host.run(`${install} --admin.bind-addr :8080`)).output).toContain('restored')
      expect(await host.must('systemctl cat piko-server')).toContain(unit.trim())
      expect(await host.must('piko endpoint list --blocked')).toContain('kept')
      await host.must(install)
      expect(await host.must('piko endpoint list --blocked')).toContain('kept')
      await host.must('piko uninstall server; userdel piko-server; rm -r /var/lib/{private/,}piko')
    },
  )
})
