import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { pipeline } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { buildExecutables } from '../../scripts/release/executables.ts'
import { getNodeBinary, IMAGE_BUILDS } from '../../scripts/release/node-builds.ts'
import { UPDATE_PATH } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { releases } from '../releases/releases.ts'
import { eventually } from '../support/runner/eventually.ts'
import { readCertificate, TestCa } from '../support/tls/certificates.ts'
import { NODE_ADDRESS } from './host.ts'
import { bundleCommit } from './programs.ts'
import { Traffic } from './traffic.ts'
import { buildVersion, CONNECT_FLAGS, DOMAIN, Fleet, NEW_VERSION } from './update-fleet.ts'

/** Agent updates. Each test has its own devices, and all share one node. */

// The longest tests run a dozen updates each, which takes about ten minutes on two busy cores.
vi.setConfig({ maxConcurrency: 8, testTimeout: 1_800_000 })

const inService = (code: string) => `if (process.env.NOTIFY_SOCKET) {${code}}`
const CRASH = inService('setInterval(() => process.exit(1), 4000)')
const NEVER_CONNECT = inService(`process.argv.push('--connect.url=https://127.0.0.1:1')`)
const HANG = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'
const LEAVE_TRACE = `fs.writeFileSync('/tmp/ran', '')`
const UNTIL_TRIAL = `until pgrep -u piko-agent-app -f 'app[.]b/piko'; do sleep 0.5; done`
const KILL_DEVICE_COUNT = 3

const fleet = new Fleet()
let oldRelease: string
let oldExecutable: string

/** Builds the bundle and this machine's executable, as `downloads.dir` expects them. */
async function buildRelease(version: string) {
  const [outDir, workDir] = [0, 1].map(() => mkdtempSync(join(tmpdir(), 'piko-release-')))
  const [bundlePath, only] = [join(outDir, 'piko.cjs'), `linux-${process.arch}`]
  writeFileSync(bundlePath, buildVersion(version))
  writeFileSync(join(outDir, 'THIRD_PARTY_LICENSES.txt'), '')
  const [archive] = await buildExecutables(version, { bundlePath, workDir, outDir, only })
  const checksum = `${hash('sha256', readFileSync(archive))}  ${basename(archive)}\n`
  writeFileSync(join(outDir, 'checksums.txt'), checksum)
  return { outDir, executable: join(workDir, only, 'piko') }
}

async function listen(server): Promise<number> {
  await once(server.listen(0, NODE_ADDRESS).unref(), 'listening')
  return server.address().port
}

beforeAll(async () => {
  oldRelease = bundleCommit(releases().find(({ version }) => version === '0.5.0').commit)
  oldExecutable = (await buildRelease(VERSION)).executable
  await fleet.start((await buildRelease(NEW_VERSION)).outDir)
}, 600_000)

afterAll(async () => fleet.stop(), 120_000)

test('a good update fails no request, and a check costs little traffic', async () => {
  const device = await fleet.addDevice('good')
  await device.install(`--update-key "$(grep -v ^- update.pub | tr -d '\\n')"`)
  await device.install('', { listener: 'tcp good--ssh 22' })
  await fleet.admin('piko rule set good --endpoint good --allow public')
  const traffic = new Traffic(fleet.rootPem, { [`good.${DOMAIN}`]: 'web' })
  await traffic.untilServed()
  const result = await traffic.measure(async () => device.expectUpdate(NEW_VERSION))
  expect(result.failures).toEqual([])
  expect(await device.must('piko version; ls /etc/piko-agent-app.d/')).toContain(NEW_VERSION)

  await device.must('systemctl stop piko-agent@app')
  const countBytes = async () =>
    Number(await device.must(`awk '/eth0/ { print $2 + $10 }' /proc/net/dev`))
  const bytesBefore = await countBytes()
  expect(await device.update()).toContain('is already installed')
  const checkBytes = (await countBytes()) - bytesBefore
  process.stdout.write(`update: ${JSON.stringify(result)}; one check: ${checkBytes} bytes\n`)
  expect(checkBytes * 4 * 31).toBeLessThan(2_000_000)

  await device.must('piko uninstall agent')
  const find = `find /etc /var/lib /usr/local -name 'piko-update?app*' -o -name 'piko-agent@*'`
  expect(await device.must(find)).toBe('')
})

describe.concurrent('agent updates', () => {
  test.each([...Array(KILL_DEVICE_COUNT).keys()])(
    'the updater is killed before each of its commands (device %i)',
    async (index) => {
      const device = await fleet.addDevice(`killed-${index}`)
      await device.install()
      for (let step = index; ; step += KILL_DEVICE_COUNT) {
        device.setFault(
          `if (process.argv[2] === 'upgrade') {
        const processes = require('node:child_process'), { spawnSync } = processes
        let count = 0
        processes.spawnSync = (file, args, options) => {
          if (args[0] === 'show' || count++ < ${step}) return spawnSync(file, args, options)
          fs.writeSync(1, 'killed before ' + file + ' ' + args[0] + '\\n')
          process.kill(process.pid, 'SIGKILL')
        }}`,
          VERSION,
        )
        const [kill] = /killed before .*/.exec(await device.update()) ?? []
        const version = await device.untilRunning()
        process.stdout.write(`step ${step}, ${kill ?? 'not killed'}: ${version} is connected\n`)
        if (kill === undefined) break
        device.setFault('', VERSION)
        // Both checks remove the leftovers, so that the steps keep their numbers.
        if (version === VERSION) await device.must('mv /etc/hosts hosts')
        await device.update()
        expect(
          await device.must('ls -d /usr/local/lib/piko/*@* /etc/piko-agent-app.d/ | wc -l'),
        ).toBe('2')
        await (version === VERSION ? device.must('mv hosts /etc') : device.install())
      }
      expect(await device.untilRunning()).toBe(NEW_VERSION)
    },
  )

  test.each([
    ['not-connected', NEVER_CONNECT],
    ['crashed', CRASH],
    ['incompatible', inService(`process.argv.push('--removed-flag')`)],
    ['self-check', `if (process.argv[2] === 'upgrade') process.exit(0)`],
  ])('a build that fails with %s is reported, and skipped until a retry', async (reason, fault) => {
    const device = await fleet.addDevice(reason)
    await device.install(`--update-key update.pub --update-group ${reason}`)
    await fleet.admin(`piko rollout set ${reason} --percent 100`)
    device.setFault(fault)
    await device.expectUpdate(VERSION, reason)
    if (reason === 'incompatible')
      expect(device.readStatus().failure.message).toMatch(/: unknown flag --removed-flag$/)
    await eventually(async () =>
      expect(await fleet.admin(`piko rollout get ${reason}`)).toContain(`${reason}: the new`),
    )
    device.setFault('')
    expect(await device.expectUpdate(VERSION, reason)).toContain('is skipped')
    await fleet.admin(`piko rollout retry ${reason}`)
    await device.expectUpdate(NEW_VERSION)
  })

  test('a trial is rolled back if the new version hangs, or someone stops the service', async () => {
    const device = await fleet.addDevice('hung')
    await device.install('--update-key update.pub --grace-period 1s')
    await device.must(`systemctl start --no-block piko-update@app; ${UNTIL_TRIAL}
      systemctl stop piko-agent@app; flock /run/piko-install.lock true`)
    expect((await device.run('systemctl is-active piko-agent@app')).output).toBe('inactive')
    expect(device.readStatus().failure.reason).toBe('interrupted')
    await device.must('systemctl start piko-agent@app')
    device.setFault(inService(`setInterval(() => ${HANG}, 8000)`))
    expect(await device.update()).toContain('was restored')
    expect(await device.untilRunning()).toBe(VERSION)
  })

  test('the timer repairs a crashing agent, through its HTTP proxy', async () => {
    const device = await fleet.addDevice('proxied')
    const proxy = createServer().on('connect', (_request, socket) => {
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      pipeline(socket, connect(443, NODE_ADDRESS), socket, () => {})
    })
    device.save('/etc/hosts', '')
    const program = `https_proxy=http://${NODE_ADDRESS}:${await listen(proxy)} /opt/piko`
    await device.install('--update-key update.pub --update-interval 1m', { program })
    device.setFault(inService('process.exit(1)'), VERSION)
    await device.must(`systemctl restart --no-block piko-agent@app
      rm -r /etc/systemd/system/piko-update@.timer.d
      systemctl daemon-reload; systemctl restart piko-update@app.timer; ${UNTIL_TRIAL}`)
    expect(await device.untilRunning()).toBe(NEW_VERSION)
    await device.must(`until [ "$(journalctl -g 'already installed' -q)" ]; do sleep 2; done`)
  })

  test('a bad trial ends after a kill or a power loss, and is not repeated forever', async () => {
    const device = await fleet.addDevice('interrupted')
    await device.install()
    const startTrial = `systemctl start --no-block piko-update@app; ${UNTIL_TRIAL}`
    device.setFault(inService(HANG))
    await device.must(`${startTrial}; systemctl kill --signal KILL piko-update@app`)
    expect(await device.untilRunning()).toBe(VERSION)
    device.setFault(NEVER_CONNECT)
    await device.must(`piko upgrade >/dev/null 2>&1 & ${UNTIL_TRIAL}
      kill -KILL -- -$(pgrep --parent $!)`)
    expect(await device.untilRunning()).toBe(VERSION)
    await device.must(startTrial)
    await device.cutPower()
    await device.boot()
    await device.expectUpdate(VERSION, 'interrupted')
    device.setFault('')
    await device.must('piko upgrade')
    await device.expectUpdate(NEW_VERSION)
  })

  test('an agent keeps the listeners that were connected, and needs no others', async () => {
    const device = await fleet.addDevice('partial')
    const listeners = ['app-1', 'denied'].map((id) => ({ endpoint_id: id, addr: fleet.web }))
    device.save('/etc/app/app.yaml', JSON.stringify({ listeners }))
    const listener = '--config.path /etc/app/app.yaml --connect.token-file token'
    const status = 'refused denied; not connected denied'
    await expect(device.install(undefined, { listener })).rejects.toThrow('has no tunnel yet')
    await expect(device.install('--connect.url https://127.0.0.1:1', { listener })).rejects.toThrow(
      /did not connect.*was restored/,
    )
    await device.update()
    expect(await device.untilRunning(status)).toBe(NEW_VERSION)
  })

  test('a running agent is not restarted on a configuration that it has not applied', async () => {
    const device = await fleet.addDevice('edited')
    const yaml = `listeners: [{ endpoint_id: app-4, addr: "${fleet.web}" }]\n`
    // The sandbox hides /var/tmp, so the installer mounts this directory into it.
    const path = '/var/tmp/app/app.yaml'
    device.save(path, yaml)
    const listener = `--config.path ${path} --connect.token-file token`
    await device.install(undefined, { listener })
    const showPid = 'systemctl show -p MainPID piko-agent@app'
    const pid = await device.must(showPid)
    const expectSkipped = async () => {
      expect(await device.update()).toContain('awaits a restart')
      expect(device.readStatus().failure.reason).toBe('config')
      expect(await device.must(showPid)).toBe(pid)
    }
    for (const edit of ['typo: 1', 'connect: { tenant_id: other }']) {
      device.save(path, yaml + edit)
      await device.untilRunning('ready; configuration not applied')
      await expectSkipped()
      device.save(path, yaml)
      await device.untilRunning()
    }
    await device.must('cd /var/tmp; mv app mounted; cp -a mounted app')
    await expectSkipped()
    await device.must('cd /var/tmp; rm -r app; mv mounted app')
    device.setFault(NEVER_CONNECT, VERSION)
    await device.must('systemctl restart piko-agent@app')
    device.save(path, `${yaml}typo: 1`)
    expect(await device.update()).toContain('awaits a restart')
    device.save(path, yaml)
    await device.must('systemctl restart piko-agent@app')
    await device.update()
    await device.expectUpdate(NEW_VERSION)
  })

  test("the updater uses a proxy from a drop-in's environment file", async () => {
    const device = await fleet.addDevice('dropin')
    await device.install()
    device.save('/etc/default/app', '# A closed port\nHTTPS_PROXY=http://127.0.0.1:9\n')
    const dropIn = '[Service]\nEnvironmentFile=/etc/default/app\n'
    device.save('/etc/systemd/system/piko-agent@app.service.d/proxy.conf', dropIn)
    await device.must('systemctl daemon-reload')
    expect(await device.update()).toContain('127.0.0.1:9')
  })

  test('an agent without a tunnel gets its update at the second check', async () => {
    const device = await fleet.addDevice('deferred')
    await device.install()
    device.setFault(NEVER_CONNECT, VERSION)
    await device.must('systemctl restart piko-agent@app; mv /etc/hosts hosts')
    await device.update()
    expect(device.readStatus().check_error).toContain('cannot check')
    await device.must('mv hosts /etc')
    expect(await device.update()).toContain('waits until the next check')
    await device.expectUpdate(NEW_VERSION)
  })

  test('a full disk leaves the agent connected, before and during the trial', async () => {
    const device = await fleet.addDevice('full')
    await device.must(`mount -t tmpfs -o size=64m tmpfs /mnt
      for path in /usr/local /var/lib/piko-update-app /etc/systemd/system; do
        mkdir -p $path /mnt$path; cp -aT $path /mnt$path; mount --bind /mnt$path $path
      done`)
    await device.install()
    const fill = 'cat /dev/zero > /mnt/filler || true'
    await device.must(fill)
    await device.expectUpdate(VERSION, 'disk-full')
    await device.must('rm /mnt/filler')
    const [log] = await Promise.all([
      device.expectUpdate(VERSION, 'disk-full'),
      device.must(`${UNTIL_TRIAL}; ${fill}`),
    ])
    expect(log).toContain('was restored, and is ready')
    await device.must('rm /mnt/filler')
    await device.expectUpdate(NEW_VERSION)
  })

  test('a read-only disk is reported', async () => {
    const device = await fleet.addDevice('read-only')
    await device.must(
      `mkdir /var/lib/piko-update-app; mount -t tmpfs tmpfs /var/lib/piko-update-app`,
    )
    await device.install('--update-key update.pub --update-group read-only')
    await fleet.admin('piko rollout set read-only --percent 100')
    await device.must('mount -o remount,ro /var/lib/piko-update-app')
    await device.update()
    await eventually(async () =>
      expect(await fleet.admin('piko rollout get read-only')).toContain('read-only file system'),
    )
    await device.must('mount -o remount,rw /var/lib/piko-update-app')
    await device.expectUpdate(NEW_VERSION)
  })

  test('three devices go through canary, pause and 100 %', async () => {
    const [canary, ...others] = await Promise.all(
      ['canary', 'main', 'main'].map(async (group, index) => {
        const device = await fleet.addDevice(`staged-${index}`)
        await device.install(`--update-key update.pub --update-group ${group}`)
        return device
      }),
    )
    others.sort((left, right) => left.readStatus().bucket - right.readStatus().bucket)
    const expectVersions = async (...versions: string[]) =>
      Promise.all([canary, ...others].map(async (device, i) => device.expectUpdate(versions[i])))
    await fleet.admin('piko rollout set canary --percent 100')
    await expectVersions(NEW_VERSION, VERSION, VERSION)
    await fleet.admin(`piko rollout set main --percent ${others[1].readStatus().bucket}
      piko rollout pause main`)
    await expectVersions(NEW_VERSION, VERSION, VERSION)
    await fleet.admin('piko rollout resume main')
    await expectVersions(NEW_VERSION, NEW_VERSION, VERSION)
    await fleet.admin('piko rollout set main --percent 100')
    await expectVersions(NEW_VERSION, NEW_VERSION, NEW_VERSION)
    await eventually(async () =>
      expect(await fleet.admin('piko rollout get main')).toContain('2 updated'),
    )
  })

  test('a build with the wrong key never runs, and a signed one can rotate the key', async () => {
    const device = await fleet.addDevice('keys')
    await device.install('--update-key other.pub')
    const { keys } = device.readStatus()
    device.setFault(LEAVE_TRACE)
    await device.expectUpdate(VERSION, 'signature')
    await expect(device.must('piko upgrade')).rejects.toThrow('not signed by a pinned key')
    await device.must('[ ! -e /tmp/ran ]; install -o piko-agent-app update.pub /srv')
    await expect(device.install('--update-key /srv/update.pub')).rejects.toThrow('could replace')
    await fleet.admin(`piko release sign --key-file other.pem --pin-keys public/next.pub > other.sig
      piko release publish other.sig`)
    device.setFault(CRASH)
    await device.expectUpdate(VERSION, 'crashed')
    expect(device.readStatus().keys).toEqual(keys)
    device.setFault('')
    await device.must('piko upgrade')
    expect(await device.must('piko key fingerprint next.pub')).toContain(
      device.readStatus().keys.join(),
    )
    const rotatedKeys = device.readStatus().keys
    expect(await device.install('--update-key other.pub 2>&1')).toContain('a release retired')
    expect(device.readStatus().keys).toEqual(rotatedKeys)
    await device.install('--update-key none')
    await device.install('--update-key other.pub')
    expect(device.readStatus().keys).toEqual(keys)
  })

  test('a modified file never runs, and is not downloaded forever', async () => {
    const device = await fleet.addDevice('modified')
    const offer = await device.must(
      `curl -fsS --cacert /etc/ca.pem https://${DOMAIN}${UPDATE_PATH}?group=default`,
    )
    const ca = new TestCa()
    const files = ca.issue({ names: [`DNS:${DOMAIN}`] })
    let downloadCount = 0
    // This server requires a client certificate, and passes only tunnels on to the node.
    const server = createHttpsServer({ ...readCertificate(files), ca: ca.pem, requestCert: true })
    server.on('request', ({ url }, response) => {
      if (!url.includes('.cjs')) return response.end(offer)
      downloadCount++
      return response.end(buildVersion(NEW_VERSION).replace('production', 'PRODUCTION'))
    })
    server.on('upgrade', ({ url, headers }, socket) => {
      const node = connectTls(443, NODE_ADDRESS, { servername: DOMAIN, ca: fleet.rootPem })
      const lines = Object.entries(headers).map((header) => `${header.join(': ')}\r\n`)
      node.write(`GET ${url} HTTP/1.1\r\n${lines.join('')}\r\n`)
      pipeline(socket, node, socket, () => {})
    })
    for (const [name, path] of Object.entries({ ...files, ca: ca.cert }))
      device.copy(path, `/etc/${name}.pem`)
    await device.install(
      `--update-key update.pub --connect.tls.cert /etc/cert.pem \
      --connect.tls.key /etc/key.pem --connect.url https://${DOMAIN}:${await listen(server)}`,
      { listener: `http app-2 ${fleet.web} --connect.token-file token` },
    )
    device.setFault(LEAVE_TRACE)
    for (let count = 0; count < 4; count++) await device.expectUpdate(VERSION, 'checksum')
    expect(downloadCount).toBe(3)
    await device.must('[ ! -e /tmp/ran ]')
  })

  test('neither a newer agent nor the shared command is downgraded', async () => {
    const device = await fleet.addDevice('newer')
    await device.must(`/opt/piko install agent http app-3 ${fleet.web} ${CONNECT_FLAGS} \
      --connect.token-file token`)
    device.save('/opt/piko', buildVersion('10.0.0'))
    await device.install()
    await expect(device.must('piko upgrade --name app')).rejects.toThrow('downgrade is refused')
    expect(await device.must('piko upgrade --name app-3')).toContain(`Upgraded to ${NEW_VERSION}`)
    await device.expectUpdate('10.0.0')
    device.save('/opt/old', buildVersion(VERSION))
    await device.must(`node /opt/old install agent http app-5 ${fleet.web} ${CONNECT_FLAGS} \
      --connect.token-file token`)
    expect(await device.must('piko version')).toContain('10.0.0')
    await device.install('--update-key none')
    expect(await device.must(`systemctl list-units --all --no-legend 'piko-update*'`)).toBe('')
  })

  test.each([true, false])(
    'a downloaded Node.js is upgraded if its hash matches: %s',
    async (isIntact) => {
      const device = await fleet.addDevice(`runtime-${isIntact}`)
      await device.must(`mkdir -p package/bin; mv /usr/bin/node package/bin
      tar -c package | gzip -1 > /opt/node.tgz`)
      const archive = readFileSync(`${device.root}/opt/node.tgz`)
      const port = await listen(createServer((_request, response) => response.end(archive)))
      device.copy(getNodeBinary(IMAGE_BUILDS[process.arch]), '/opt/node')
      const program = `PIKO_NODE_MIRROR=http://${NODE_ADDRESS}:${port} /opt/node /opt/piko`
      await device.install(undefined, { program })
      const sha512 = { [process.arch]: hash('sha512', isIntact ? archive : 'other', 'base64') }
      const pin = {
        ...JSON.parse(await device.must('piko upgrade --pinned-node')),
        version: '99.0.0',
        sha512,
      }
      device.setFault(`if (process.argv[3] === '--pinned-node') {
      fs.writeSync(1, '${JSON.stringify(pin)}'); process.exit(0) }`)
      const log = await device.expectUpdate(NEW_VERSION, isIntact ? undefined : 'checksum')
      expect(log).toMatch(isIntact ? /cjs.\nRestarting/ : /not upgraded.*checksum/)
      await device.must(`for node in /usr/local/lib/piko/{,*.b/}node; do
      cmp $node ${isIntact ? 'package/bin/node' : '/opt/node'}; done`)
    },
  )

  test('a standalone executable updates from an archive', async () => {
    const device = await fleet.addDevice('executable')
    device.copy(oldExecutable, '/opt/piko')
    await device.must('rm /usr/bin/node')
    await device.install()
    await device.expectUpdate(NEW_VERSION)
    expect(await device.must('piko version')).toContain(NEW_VERSION)
  })

  test('piko upgrade upgrades an agent that 0.5.0 installed with a private Node.js', async () => {
    const device = await fleet.addDevice('released')
    device.copy(oldRelease, '/opt/old')
    await device.must('cp /usr/bin/node .')
    await device.install('', { program: './node /opt/old' })
    expect(await device.must('/opt/piko upgrade --check')).toMatch(/has 0\.5\.0.*is available/)
    expect(await device.must('/opt/piko upgrade')).toContain('no key is pinned')
    expect(await device.untilRunning()).toBe(NEW_VERSION)
    expect(await device.must('piko version')).toContain(NEW_VERSION)
  })
})
