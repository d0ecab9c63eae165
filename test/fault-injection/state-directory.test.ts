import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { releases } from '../releases/releases.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { RawService } from '../support/http/raw-service.ts'
import { FakeCluster, passTime, ticks } from '../support/fakes/record-cluster.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** The `state_dir` of real processes: its owner, its disk, and other releases. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const PORTS = ['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
  (port) => `--${port}.bind-addr=127.0.0.1:0`,
)
const CONTAINER = 'unshare --pid --net --uts --fork --kill-child --mount-proc'.split(' ')

const whyNoRoot = () =>
  spawnSync(CONTAINER[0], [...CONTAINER.slice(1), 'true']).status === 0
    ? undefined
    : 'namespaces and mounts need root'

async function api(node, path, body?) {
  const write = { method: 'POST', headers: { 'content-type': 'application/json' } }
  const url = `http://${formatHostPort(node.admin)}${path}`
  const response = await fetch(url, body && { ...write, body: JSON.stringify(body) })
  expect(response.status).toBe(200)
  return response.json()
}

const block = async (node, id, duration = '1h') =>
  api(node, `/api/v1/endpoints/${id}/block`, { for: duration })
const blocked = async (node) =>
  (await api(node, '/api/v1/blocks')).blocks.map(({ endpoint_id: id }) => id).sort()

function agentOf(folder, url) {
  const flags = [`--state-dir=${folder}`, `--connect.url=${url}`, '--connect.name=pump']
  const env = { PIKO_JOIN_KEY: 'piko_join_unknown' }
  return new RunningProgram([BUNDLE, 'agent', 'http', 'pump', '1', ...flags], env)
}

test('a state directory stays locked even while its process is frozen, and a copy of it is not locked', async () => {
  const [folder, copies] = [makeStateDir(), makeStateDir()]
  const flags = [`--state-dir=${folder}`]
  const first = await startNodeProcess('first', [...flags, '--workers=2'])
  await block(first, 'shop')
  execFileSync('cp', ['-r', folder, join(copies, 'cp')])
  execFileSync('tar', ['-cf', join(copies, 'tar'), '-C', folder, '.'], { stdio: 'ignore' })
  first.program.child.kill('SIGSTOP')
  const refused = [
    new RunningProgram([BUNDLE, 'server', ...PORTS, ...flags]),
    agentOf(folder, `http://${formatHostPort(first.upstream)}`),
  ]
  const copy = await startNodeProcess('copy', [`--state-dir=${join(copies, 'cp')}`])
  expect(await blocked(copy)).toEqual(['shop'])
  const stderr = expect.stringContaining(`by piko server (process ${first.program.child.pid} on`)
  for (const { ended } of refused) expect(await ended).toMatchObject({ code: 1, stderr })
  await first.program.stop('SIGKILL')
  const next = await startNodeProcess('next', flags)
  expect(await blocked(next)).toEqual(['shop'])
  await next.program.stop('SIGTERM')
  expect(readdirSync(folder).filter((name) => name.startsWith('owner.'))).toEqual([])
})

describe('state directory tests that need root', () => {
  skipTestsIf(whyNoRoot())

  test('a second container with the same PID waits for the state directory lock until the first exits', async () => {
    const folder = makeStateDir()
    const start = (host) => {
      const under = [...CONTAINER, 'sh', '-c', `hostname ${host} && ip link set lo up && exec "$@"`]
      const args = [BUNDLE, 'server', ...PORTS, `--state-dir=${folder}`]
      return new RunningProgram(args, {}, [...under, 'sh'])
    }
    const first = start('first')
    await first.line(/node started/)
    const second = start('second')
    const { input: waiting } = await second.line(/waiting for state_dir/)
    expect(waiting).toContain('piko server (process 1 on first)')
    await first.stop('SIGKILL')
    await second.line(/node started/)
  })

  function smallDisk() {
    const folder = makeStateDir()
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=256k', 'tmpfs', folder])
    onTestFinished(() => void execFileSync('umount', ['--lazy', folder]))
    const remount = (mode) => execFileSync('mount', ['-o', `remount,${mode}`, folder])
    return { folder, remount }
  }

  test('an idle node reports a full, read-only or deleted state directory until it is fixed', async () => {
    const disk = smallDisk()
    const [folder, filler] = [join(disk.folder, 'state'), join(disk.folder, 'filler')]
    const store = await new FakeCluster().start('a', { folder })
    // The log now has a block with room for further lines.
    await store.acquireLease('orders', 'a', 3_600_000)
    const faults = async () => {
      passTime(10_000)
      await ticks(1)
      return store.getProblems().map(({ code, text }) => [code, /E[A-Z]{4,}/.exec(text)?.[0]])
    }
    for (const [code, harm, mend] of [
      [
        'ENOSPC',
        () => expect(() => writeFileSync(filler, Buffer.alloc(1 << 20))).toThrow('ENOSPC'),
        () => rmSync(filler),
      ],
      ['EROFS', () => disk.remount('ro'), () => disk.remount('rw')],
      ['ENOENT', () => execFileSync('rm', ['-r', folder]), () => execFileSync('mkdir', [folder])],
    ]) {
      // This write also waits for a probe that the last poll has started.
      await store.acquireLease('orders', 'a', 3_600_000)
      harm()
      await expect.poll(faults).toEqual([['disk-unwritable', code]])
      mend()
      await expect.poll(faults).toEqual([])
    }
    await expect.poll(async () => (await faults(), readdirSync(folder))).toContain('records.json')
    expect(readFileSync(join(folder, 'records.json'), 'utf8')).toContain('orders')
  })

  test('on a full disk, a crashed node can restart but a new node fails to start', async () => {
    const { folder } = smallDisk()
    const [flags, filler] = [[`--state-dir=${folder}/old`], join(folder, 'filler')]
    const first = await startNodeProcess('a', flags)
    await block(first, 'shop')
    await first.program.stop('SIGKILL')
    expect(() => writeFileSync(filler, Buffer.alloc(1 << 20))).toThrow('ENOSPC')
    const fresh = new RunningProgram([BUNDLE, 'server', ...PORTS, `--state-dir=${folder}/new`])
    expect((await fresh.ended).stderr).toMatch(
      /failed to write \S*records\.json; free up disk space/,
    )
    const next = await startNodeProcess('a', flags)
    const codes = async () => (await api(next, '/api/v1/problems')).problems.map(({ code }) => code)
    expect([await blocked(next), await codes()]).toEqual([['shop'], ['disk-unwritable']])
    rmSync(filler)
    await block(next, 'users')
    await expect.poll(codes).toEqual([])
    await next.program.stop('SIGKILL')
    expect(await blocked(await startNodeProcess('a', flags))).toEqual(['shop', 'users'])
  })

  test('an agent locks its state directory, and still starts if the directory is read-only', async () => {
    const { folder, remount } = smallDisk()
    const node = await RawService.start()
    onTestFinished(async () => node.close())
    const url = `http://127.0.0.1:${node.port}`
    const first = agentOf(folder, url)
    await node.connection()
    const second = agentOf(folder, url)
    await second.line(/waiting for state_dir.*piko agent/)
    await Promise.all([second.stop('SIGKILL'), first.stop('SIGKILL')])
    remount('ro')
    const other = await RawService.start()
    onTestFinished(async () => other.close())
    agentOf(folder, `http://127.0.0.1:${other.port}`)
    expect(await (await other.connection()).head()).toBeDefined()
  })
})

async function digestOf(node) {
  const { id } = await api(node, '/status/cluster/nodes/local')
  const { Entries: entries } = await api(node, `/status/gossip/nodes/${id}`)
  return entries.find(({ key }) => key === 'records').value.split(' ')[0]
}

describe('state directories of earlier releases', () => {
  skipTestsIf(whyNoPreviousRelease())

  const startWithRecords = async (program, flags) => {
    const old = await startNodeProcess('old', flags, program)
    await block(old, 'a', '3599.999712s')
    await api(old, '/api/v1/endpoints/a/capture', { for: '1m59.999712s' })
    return old
  }

  /** Runs each program in turn on the directory. Each one must find all records, and adds one. */
  async function expectRecordsSurvive(flags, runs) {
    const ids = ['a', 'b']
    for (const [program, signal] of runs) {
      const node = await startNodeProcess('n', flags, program)
      expect(await blocked(node)).toEqual(ids)
      expect((await api(node, '/api/v1/captures')).captures).toHaveLength(1)
      ids.push(`n${ids.length}`)
      await block(node, ids.at(-1))
      await node.program.stop(signal)
    }
  }

  test.each(releases().filter(({ version }) => version !== '0.1.0'))(
    'the directory of a killed $version node opens, including records with fractional timestamps',
    async ({ commit }) => {
      const flags = [SECRET, `--state-dir=${makeStateDir()}`]
      const old = await startWithRecords((await buildRelease(commit)).program, flags)
      await block(old, 'b', '3599.999712s')
      expect(await blocked(old)).toEqual(['a', 'b'])
      await old.program.stop('SIGKILL')
      await expectRecordsSurvive(flags, [
        [BUNDLE, 'SIGKILL'],
        [BUNDLE, 'SIGKILL'],
      ])
    },
  )

  test.each(PREVIOUS_RELEASES)(
    'a directory survives upgrades from $version and downgrades, and both compute the same digest',
    async ({ commit }) => {
      const { program } = await buildRelease(commit)
      const flags = [SECRET, `--state-dir=${makeStateDir()}`]
      const old = await startWithRecords(program, flags)
      const peer = await startNodeProcess('peer', [
        SECRET,
        `--cluster.join=${formatHostPort(old.gossip)}`,
      ])
      await expect.poll(async () => blocked(peer)).toEqual(['a'])
      // Nodes pull from each other for as long as their digests differ.
      await expect.poll(async () => (await digestOf(old)) === (await digestOf(peer))).toBe(true)
      await peer.program.stop('SIGKILL')
      await block(old, 'b', '3599.999712s')
      await old.program.stop('SIGKILL')
      const runs = ['SIGKILL', 'SIGTERM'].flatMap((signal) =>
        [BUNDLE, program].map((one) => [one, signal]),
      )
      await expectRecordsSurvive(flags, [...runs, [BUNDLE, 'SIGKILL']])
    },
  )
})
