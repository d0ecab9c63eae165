import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { startBalancer } from '../support/piko/cluster.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { makeJoinKey, startEnrollingCluster } from '../support/piko/enrollment.ts'
import { eventually } from '../support/runner/eventually.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { ONLY_IN_TEST_ALL, skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Whatever happens to a device in the field, it ends online, or both sides say why it waits. */

const canRename = spawnSync('unshare', ['--uts', 'hostname', 'pump-1']).status === 0
skipTestsIf(canRename ? undefined : 'a host name of its own needs root, unshare and hostname')

const TENANT_KEY = makeSigningKey('HS256')
const TENANT = { id: 'acme', auth: { hmac_secret_key: TENANT_KEY.verifier } }
const LABELS = { fleet: 'pumps' }

async function untilMatches(read, expected) {
  return eventually(async () => {
    const value = await read()
    expect(value).toMatchObject(expected)
    return value
  })
}

/** Two nodes, and the device `pump-1`, which takes its name from its host. */
class Field {
  tenant = ''
  folder = makeStateDir()
  keyFile = join(makeStateDir(), 'join.key')
  store
  nodes
  url
  service
  device

  constructor(store) {
    this.store = store
  }

  get api() {
    return this.nodes[1].api
  }

  get pump() {
    return { params: { name: 'pump-1' }, query: { tenant: this.tenant } }
  }

  async start(terms) {
    this.service = await HttpService.start((_, response) => response.end('ok'))
    onTestFinished(async () => this.service.close())
    await this.startCluster()
    const { port } = await startBalancer(() => this.nodes.map((one) => one.addresses.upstream))
    this.url = `http://127.0.0.1:${port}`
    this.tenant = terms.tenant ?? ''
    if (this.tenant !== '') await this.api.get('createTenant', { body: TENANT })
    writeFileSync(this.keyFile, await makeJoinKey(this.nodes[0], { labels: LABELS, ...terms }))
  }

  async startCluster() {
    const database = this.store === 'PostgreSQL' && (await startPostgres()).url
    const flags = database ? [`--state-url=${database}`, '--state-dir='] : []
    this.nodes = await startEnrollingCluster(2, flags)
  }

  async admin(line) {
    const env = { PIKO_BACKUP_PASSPHRASE: 'the passphrase of a test' }
    const outcome = await runPiko(`${line} ${atNode(this.nodes[1])}`, { env })
    if (outcome.code !== 0) throw new Error(`${line}: ${outcome.stderr}`)
  }

  boot({ host = 'pump-1', folder = this.folder, hasKey = true } = {}) {
    const agent = ['agent', 'http', 'pump-1', `${this.service.port}`, `--connect.url=${this.url}`]
    const key = hasKey ? [`--connect.join-key-file=${this.keyFile}`] : []
    const under = ['unshare', '--uts', 'sh', '-c', `hostname ${host} && exec "$@"`, 'sh']
    this.device = new RunningProgram([BUNDLE, ...agent, `--state-dir=${folder}`, ...key], {}, under)
  }

  /** Cuts the power, and boots the device again. */
  async reboot(changes) {
    await this.device.stop('SIGKILL')
    await this.expectListed({ state: 'gone' })
    this.boot(changes)
  }

  async expectListed(expected) {
    return untilMatches(async () => this.api.get('getAgent', this.pump), expected)
  }

  async expectOnline() {
    await this.expectListed({ state: 'online', labels: LABELS, enrollment: {} })
    const tenant = this.tenant !== '' && { 'x-piko-tenant-id': this.tenant }
    const authorization = tenant && { authorization: `Bearer ${await signToken(TENANT_KEY, {})}` }
    const headers = { 'x-piko-endpoint': 'pump-1', ...tenant, ...authorization }
    for (const { addresses } of this.nodes) {
      await untilMatches(async () => send(addresses.proxy, { headers }), { status: 200 })
    }
  }

  /** The operator finds the cause and the fingerprint of the list in the log of the device. */
  async approveAs(cause) {
    const facts = { address: '127.0.0.1', platform: `${process.platform}-${process.arch}` }
    const listed = { state: 'pending', tunnels: 0, enrollment: { cause }, ...facts }
    const { key_fingerprint: fingerprint } = (await this.expectListed(listed)).enrollment
    await this.device.line(new RegExp(`waits for the approval.*${cause}.*${fingerprint}`))
    const tenant = this.tenant && ` --tenant ${this.tenant}`
    await this.admin(`device approve pump-1 --key-fingerprint ${fingerprint}${tenant}`)
  }
}

async function reimage(field) {
  await field.reboot({ folder: makeStateDir() })
}

async function backUp(field) {
  const backup = join(makeStateDir(), 'backup')
  await field.admin(`backup create ${backup}`)
  return backup
}

/** The device keeps running meanwhile. */
async function restore(field, backup) {
  await Promise.all(field.nodes.map(async (node) => node.stop()))
  await field.startCluster()
  await field.admin(`backup restore ${backup}`)
}

/** `before` runs before the device has enrolled, and its result goes to `happen`. */
const LIFE = {
  'its key file is wiped': {
    async happen(field) {
      rmSync(field.keyFile)
      await field.reboot()
    },
  },
  'its host is renamed': { happen: async (field) => field.reboot({ host: 'hall-3' }) },
  'a new container gets the old volume': {
    happen: async (field) => field.reboot({ host: '3f9a61c04be2', hasKey: false }),
  },
  'it is re-imaged, and the join key allows re-enrollment': {
    terms: { reenroll: 'allow' },
    happen: reimage,
  },
  'it is re-imaged, and the join key requires approval': {
    terms: { reenroll: 'approve' },
    happen: reimage,
    waitsAs: 'reimaged',
  },
  'it is cloned': {
    async happen(field) {
      const folder = makeStateDir()
      execFileSync('cp', ['-a', `${field.folder}/.`, folder])
      field.boot({ host: 'pump-2', folder })
      await field.expectListed({ duplicated: true })
    },
  },
  'the cluster is restored from an older backup, and its join key is valid': {
    before: backUp,
    happen: restore,
  },
  'the cluster is restored from an older backup, and its join key is wiped': {
    before: backUp,
    async happen(field, backup) {
      await field.reboot({ hasKey: false })
      await field.expectOnline()
      await restore(field, backup)
    },
    waitsAs: 'forgotten',
  },
  'its tenant is deleted and recreated': {
    terms: { tenant: TENANT.id },
    async happen({ api, device }) {
      await api.get('deleteTenant', { params: { id: TENANT.id } })
      await device.line(/the tenant of the agent is unknown/)
      await api.get('createTenant', { body: TENANT })
    },
    waitsAs: 'forgotten',
  },
}

describe.each(['gossip', 'PostgreSQL'])('enrolled device lifecycle with records in %s', (store) => {
  skipTestsIf(store === 'PostgreSQL' ? (ONLY_IN_TEST_ALL ?? whyNoPostgres()) : undefined)

  test.each(Object.entries(LIFE))('the device comes back online after %s', async (_, row) => {
    const field = new Field(store)
    await field.start(row.terms ?? {})
    const earlier = await row.before?.(field)
    field.boot()
    await field.expectOnline()
    await row.happen(field, earlier)
    if (row.waitsAs !== undefined) await field.approveAs(row.waitsAs)
    await field.expectOnline()
    expect(await field.api.get('listAgents')).toMatchObject({ total: 1 })
  })
})
