import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { getFallbackStatusPath } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { relabelBundle } from '../support/piko/releases.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { Host, makeNetwork, NODE_ADDRESS } from './host.ts'
import { startService } from './traffic.ts'

export const DOMAIN = 'piko.example.com'
export const NEW_VERSION = '9.0.0'

/** Returns this build under another version. It first runs the machine's /etc/fault-<version>. */
export function buildVersion(version: string): string {
  const path = JSON.stringify(`/etc/fault-${version}`)
  const hook = `{const fs = require('node:fs')
    if (fs.existsSync(${path})) eval(fs.readFileSync(${path}, 'utf8'))}`
  return relabelBundle(version).replace("'use strict';", `$&${hook}`)
}

/** A node that serves this build, signed as `version`, and the machines around it. */
export class Fleet {
  server: Host
  rootPem: string
  /** The address of the service behind every agent. */
  web: string
  private readonly hosts: Host[] = []
  private nextNumber = 101
  private readonly version: string
  private stopShared: () => Promise<void>

  constructor(version = NEW_VERSION) {
    this.version = version
  }

  /** `downloads` is a directory with the release's files. By default, only the bundle is served. */
  async start(downloads?: string): Promise<void> {
    makeNetwork()
    let pebble: Pebble
    this.stopShared = await startShared(async () => {
      pebble = await Pebble.start({ httpPort: 80, tlsPort: 443 })
      this.web = await startService('web')
    })
    this.rootPem = pebble.rootPem
    this.server = await Host.create('node')
    this.server.copy(pebble.directoryCa, '/etc/pebble.pem')
    if (downloads !== undefined) this.server.copy(downloads, '/srv/downloads')
    const directory = downloads === undefined ? '' : '/srv/downloads'
    await this.boot(this.server, this.version)
    await this.server.must(`chmod -R a+rX /etc/pebble.pem ${directory}
      /opt/piko init --domain ${DOMAIN} --email ops@example.com \
        --acme.directory ${pebble.directory} --acme.root-cas /etc/pebble.pem
      /opt/piko install server --config.path piko/server.yaml \
        ${directory && `--downloads.dir ${directory}`}`)
    await this.admin(`mkdir public
      for key in update other next; do
        piko key generate $key.pem --public-key-file public/$key.pub
      done
      piko release sign ${directory} --key-file update.pem > piko.sig
      piko release publish piko.sig
      piko rollout set default --percent 100
      piko join-key create --names '*' --uses 99 > public/join-key
      piko token create --key-file piko/signing.pem --sub me --listen 'app*' > public/token`)
    await eventually(async () =>
      this.server.must(`curl -sS --cacert /etc/ca.pem https://${DOMAIN}`),
    )
  }

  async upgradeNode(version: string): Promise<void> {
    this.server.save('/opt/piko', buildVersion(version))
    await this.server.must('node /opt/piko install server --config.path piko/server.yaml')
  }

  async stop(): Promise<void> {
    await Promise.all(this.hosts.map(async (host) => host.powerOff()))
    await this.stopShared()
  }

  async admin(script: string): Promise<string> {
    return this.server.must(`export PIKO_ADMIN_TOKEN=$(cat piko/admin.token); ${script}`)
  }

  /** Boots a machine with this build in /opt/piko, and the keys and tokens in root's home. */
  async addDevice(name: string): Promise<Device> {
    const device = (await Device.create(name, this.nextNumber++)) as Device
    device.listener = `http ${name} ${this.web} --join-key-file join-key`
    device.save('/etc/machine-id', `${hash('md5', name)}\n`)
    device.copy(join(this.server.root, 'root', 'public'), '/root')
    await this.boot(device, VERSION)
    return device
  }

  private async boot(host: Host, version: string): Promise<void> {
    this.hosts.push(host)
    await cp(process.execPath, join(host.root, 'usr/bin/node'))
    host.save('/opt/piko', buildVersion(version))
    host.save('/etc/hosts', `127.0.0.1 localhost\n${NODE_ADDRESS} ${DOMAIN}\n`)
    host.save('/etc/ca.pem', this.rootPem)
    await host.boot()
    // The tests start each check. A timer could otherwise fire at any moment.
    host.save(
      '/etc/systemd/system/piko-update@.timer.d/late.conf',
      '[Timer]\nOnBootSec=\nOnActiveSec=1d\n',
    )
    await host.must('chmod 755 /opt/piko /usr/bin/node')
  }
}

export const CONNECT_FLAGS = `--connect.url https://${DOMAIN} --connect.tls.root-cas /etc/ca.pem`

/** A machine whose agent is the service piko-agent@app. */
export class Device extends Host {
  /** The arguments that `install` passes by default. */
  listener: string

  async install(
    flags = '--update-key update.pub',
    { program = '/opt/piko', listener = this.listener } = {},
  ) {
    return this.must(`${program} install agent ${listener} --name app ${CONNECT_FLAGS} ${flags}`)
  }

  /** Makes a version run `code` whenever it starts. */
  setFault(code: string, version = NEW_VERSION): void {
    this.save(`/etc/fault-${version}`, code)
  }

  /** Runs one automatic check, and returns its log. */
  async update(): Promise<string> {
    // Unlike the timer, tests can exceed systemd's limit of five starts in ten seconds.
    return this.must(`systemctl reset-failed piko-update@app 2>/dev/null || true
      since=$(date +%s.%6N); systemctl start piko-update@app 2>/dev/null || true
      journalctl --sync; journalctl -t piko-update -o cat --since @$since`)
  }

  readStatus() {
    const path = '/var/lib/piko-update-app/status.json'
    const fallback = getFallbackStatusPath(path)
    return JSON.parse(this.read(this.has(fallback) ? fallback : path))
  }

  /** Waits until the committed program runs with this status, and returns its version. */
  async untilRunning(status = 'ready'): Promise<string> {
    const output = await eventually(async () =>
      this.must(`flock /run/piko-install.lock sleep 0.5
        show() { systemctl show --value -p $1 piko-agent@app; }
        unit=/etc/systemd/system/piko-agent@app.service
        set -x
        [ "$(show SubState) $(show StatusText) $(show FragmentPath)" = "running ${status} $unit" ]
        program=$(grep -oP '^ExecStart=\\K\\S+' $unit)
        grep -qF $program /proc/$(show MainPID)/cmdline
        PATH=$(dirname $program) $program version`),
    )
    return /^piko (\S+)/m.exec(output)[1]
  }

  /** Runs a check that must end with a connected agent of this version, and this failure. */
  async expectUpdate(version: string, reason?: string): Promise<string> {
    const log = await this.update()
    assert.equal(this.readStatus().failure?.reason, reason, log)
    assert.equal(await this.untilRunning(), version, log)
    return log
  }
}
