import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { formatRecordId } from '#server/state/records/store/record.ts'
import { formatHostPort } from '#std/host-port.ts'
import { VERSION } from '#std/version.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../support/piko/enrollment.ts'
import { eventually } from '../support/runner/eventually.ts'
import {
  CHANGING_OPERATIONS,
  READING_PATHS,
  RequestGenerator,
  sendGenerated,
} from '../support/admin/generated-requests.ts'
import { HttpService } from '../support/http/http-service.ts'
import { repetitions } from '../support/runner/repetitions.ts'
import { makeRelease, makeRollback } from '../support/piko/releases.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Whatever the API acknowledges can be read again, wherever records are kept or sent. */

/** Every other operation that is no GET must change a record here, so a new one is covered. */
const WITHOUT_RECORDS = new Set([
  'exportRecords',
  'drainNode',
  'undoDrain',
  'rebalanceNode',
  'disconnectTunnel',
  'liftBan',
  'forgetMembers',
  // These need a certificate authority: acme-admin-actions.test.ts.
  'renewCertificate',
  'revokeCertificate',
  'replaceAcmeAccount',
])
const WRITES = CHANGING_OPERATIONS.filter(({ id }) => !WITHOUT_RECORDS.has(id))

/** Variations of each operation's accepted requests. */
const VARIATIONS = repetitions(12)
/** One in a hundred plain requests or more changes a record: 0.99 ^ 3,000 is below 1e-13. */
const TRIES_MAX = 3_000

const storeOf = (node) => node.server.components.records

/** Sends generated requests to a node, and notes the records that each 2xx has changed. */
class Writer {
  /** Kind and key, by id. */
  changed = new Map()
  accepted = new Map(WRITES.map(({ id }) => [id, []]))
  /** What the node has changed since the last request was sent. */
  recent = []
  node
  generator

  constructor(node, generator) {
    this.node = node
    this.generator = generator
    storeOf(node).subscribe((records) => this.recent.push(...records))
  }

  /** Resolves with whether the request has changed a record. */
  async send(operation, request) {
    this.recent = []
    const { status, text } = await sendGenerated(this.node.addresses.admin, operation, request)
    const sent = `${operation.id}: ${status} ${text} for ${JSON.stringify(request).slice(0, 2_000)}`
    if (status >= 500 && status !== 507) throw new Error(sent)
    if (status >= 300 || this.recent.length === 0) return false
    for (const { kind, key } of this.recent)
      this.changed.set(formatRecordId({ kind, key }), { kind, key })
    this.accepted.get(operation.id).push(request)
    this.generator.records = storeOf(this.node)
      .all()
      .filter(({ value }) => value !== undefined)
    return true
  }

  /** Sends plain requests until each operation has written. `fixedParts` cannot be guessed. */
  async writePlainly(fixedParts) {
    // What changes a thing comes after all that create one, and deletions come last.
    const rank = ({ method, path }) =>
      method === 'DELETE' ? 2 : Number(method === 'PATCH' || /import|}\/.*\//.test(path))
    for (const operation of WRITES.toSorted((a, b) => rank(a) - rank(b))) {
      let hasWritten = false
      for (let left = TRIES_MAX; left > 0 && !hasWritten; left--) {
        const request = { ...this.generator.plain(operation), ...fixedParts[operation.id] }
        hasWritten = await this.send(operation, request)
      }
      if (!hasWritten) throw new Error(`no request for ${operation.id} has changed a record`)
    }
  }

  /** Sends each operation a request that it has accepted, with one member changed. */
  async writeOddly(operations) {
    for (const operation of operations) {
      await this.send(operation, this.generator.varied(operation, this.accepted.get(operation.id)))
    }
  }

  /** What a node holds of the changed records: nothing for one that is deleted. */
  heldBy(node) {
    return Array.from(this.changed.values(), (id) => {
      const { value, expiresAtMs } = storeOf(node).getActive(id) ?? {}
      return { ...id, value, expiresAtMs }
    })
  }
}

describe.each(['state_dir', 'PostgreSQL'])('acknowledged writes with %s', (store) => {
  skipTestsIf(store === 'PostgreSQL' ? whyNoPostgres() : undefined)

  test('every write that returns 2xx is present on peers, after a crash or restart, and in a backup', async () => {
    const [folder, crashed, backup] = [
      makeStateDir(),
      makeStateDir(),
      join(makeStateDir(), 'backup'),
    ]
    const database = store === 'PostgreSQL' ? [`--state-url=${(await startPostgres()).url}`] : []
    const range = '--proxy.tcp-port-range=20000-23999'
    const release = makeRelease()
    const sharedFlags = [...database, ...release.flags]
    const node = await startEnrollingNode('n1', [`--state-dir=${folder}`, range, ...sharedFlags])
    const joining = `--cluster.join=${formatHostPort(node.addresses.gossip)}`
    const peer = await startEnrollingNode('n2', [joining, ...sharedFlags])
    await node.log.logged('node advertised an address', 2)
    const joinKey = await makeJoinKey(node, { uses: 3, approve: true })
    for (const name of ['pump-1', 'pump-2', 'pump-3']) {
      const asked = enrollAt(node.url, name, joinKey)
      await eventually(async () => expect(asked()).rejects.toThrow('waits for the approval'))
    }
    const reimageKey = await makeJoinKey(node, { uses: 2, reenroll: 'approve' })
    await enrollAt(node.url, 'pump-4', reimageKey)()
    await expect(enrollAt(node.url, 'pump-4', reimageKey)()).rejects.toThrow('approval')
    const service = await HttpService.start((_, response) => response.writeHead(404).end())
    onTestFinished(async () => service.close())

    const writer = new Writer(node, new RequestGenerator(`127.0.0.1:${service.port}`))
    const publishRelease = WRITES.find(({ id }) => id === 'publishRelease')
    for (const version of ['98.0.1', '98.0.2'])
      await writer.send(publishRelease, { body: { signature: await makeRollback({ version }) } })
    await writer.writePlainly({
      publishRelease: { body: { signature: await release.sign() } },
      approveAgent: { params: { name: 'pump-1' }, query: {} },
      rejectAgent: { params: { name: 'pump-4' }, query: {} },
      withdrawRelease: { params: { version: VERSION } },
      withdrawRollback: { params: { version: '98.0.1' }, query: {} },
    })
    // An import takes records of every kind, so it has far more members than its schema names.
    const imports = WRITES.filter(({ id }) => id === 'importRecords').flatMap((one) =>
      Array.from({ length: 10 }, () => one),
    )
    for (let left = VARIATIONS; left > 0; left--) await writer.writeOddly([...WRITES, ...imports])

    const written = writer.heldBy(node)
    const expectAllAt = (other) => {
      for (const [index, held] of writer.heldBy(other).entries()) {
        const { expiresAtMs = Infinity } = written[index]
        // Short records end while the test runs.
        if (expiresAtMs > Date.now() + 1_000) expect(held).toEqual(written[index])
      }
    }
    expectAllAt(peer)
    for (const path of READING_PATHS) {
      const { status, text } = await sendGenerated(peer.addresses.admin, { method: 'GET', path })
      expect(status < 500 ? undefined : `${path}: ${text}`).toBeUndefined()
    }
    const late = await startEnrollingNode('n3', [joining])
    expectAllAt(late)
    const backUp = async (word, at) => {
      const env = { PIKO_BACKUP_PASSPHRASE: 'the passphrase of a test' }
      const outcome = await runPiko(['backup', word, backup, atNode(at)], { env })
      expect(outcome).toEqual({ ...outcome, code: 0 })
    }
    await backUp('create', late)
    await Promise.all([peer.stop(), late.stop()])
    // The copy is what a crash leaves. It is made in the saver's queue, while no write runs.
    await storeOf(node).replica.saver.storageQueue.run(async () =>
      cpSync(folder, crashed, { recursive: true }),
    )
    await node.stop()
    const afterCrash = database.length > 0 ? database : [`--state-dir=${crashed}`]
    for (const flags of [afterCrash, [`--state-dir=${folder}`]]) {
      const again = await startEnrollingNode('n1', flags)
      expectAllAt(again)
      await again.stop()
    }
    const restored = await startEnrollingNode('n4')
    await backUp('restore', restored)
    expectAllAt(restored)
  })
})
