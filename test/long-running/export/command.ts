import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'
import { encodeListener } from '#server/features/agents/directory/last-seen.ts'
import { sealBackup } from '../../support/admin/backup-file.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { PIKO } from '../cluster/process-cluster.ts'
import { Ticker } from '../ticker.ts'

const RATIO_MAX = 1.5
/** V8 gives memory back in the background, some time after a collection. */
const COLLECT_MS = 6_000
const PASSPHRASE = 'correct horse battery staple'
const WORDS = ['import', 'export'] as const
const SIDES = ['node', 'command'] as const

/** Within the formula of docs/manage/sizing.md for one process. */
const bytesMax = (records: number) => 130e6 + records * 2_500

/** Makes a command report its use of the machine when it ends. */
const REPORT = `process.on('exit', () => {
  const { userCPUTime, systemCPUTime } = process.resourceUsage()
  const status = require('node:fs').readFileSync('/proc/self/status', 'utf8')
  console.error(JSON.stringify({ cpuUs: userCPUTime + systemCPUTime, status }))
})`

/** Makes a node collect its garbage at a signal. */
const COLLECT = `process.on('SIGUSR2', () => gc())`

export const EXPORT: CampaignCommand = {
  name: 'export',
  summary: 'Measures CPU and memory of an import and an export, with many records and a tenth.',
  flags: {
    records: { value: 'n', help: 'records of the larger backup', default: '325000' },
    piko: { value: 'file', help: 'another build of the program' },
  },
  findMissingPrerequisite: () =>
    existsSync('/proc/self/clear_refs') ? undefined : 'it needs Linux',
  run,
}

interface Cost {
  readonly cpuUs: number
  readonly peakBytes: number
}

/** The run's time, the longest wait of a request beside it, and the peak of the node's start. */
type Figure = 'seconds' | 'waitMs' | 'startBytes'

/** One run of a command. */
type Run = Readonly<Record<(typeof SIDES)[number], Cost> & Record<Figure, number>>

async function run(flags: Flags): Promise<boolean> {
  const piko = flags.text('piko') ?? PIKO
  const counts = [Math.ceil(flags.number('records') / 10), flags.number('records')]
  const empty = await measure(piko, 0)
  const runs: Awaited<ReturnType<typeof measure>>[] = []
  for (const count of counts) runs.push(await measure(piko, count))
  let isGood = true
  for (const word of WORDS) {
    for (const side of SIDES) {
      const [few = 0, many = 0] = runs.map(({ [word]: { [side]: cost } }, index) => {
        const count = counts[index] as number
        // The start of the command and its scrypt would make the smaller backup look costly.
        const eachUs = (cost.cpuUs - empty[word][side].cpuUs) / count
        const memory = `${megabytes(cost.peakBytes)} of ${megabytes(bytesMax(count))} MB`
        console.log(`${word}, ${side}, ${count} records: ${eachUs.toFixed(1)} µs each, ${memory}`)
        isGood &&= word === 'import' || cost.peakBytes <= bytesMax(count)
        return eachUs
      })
      console.log(`${word}, ${side}: ${(many / few).toFixed(2)} times the cost for each record`)
      isGood &&= many / few <= RATIO_MAX
    }
    const { seconds, waitMs } = (runs[1] as typeof empty)[word]
    console.log(`${word}: ${seconds.toFixed(1)} s; a request waited up to ${waitMs.toFixed(0)} ms`)
  }
  console.log(`the start before that export: ${megabytes(runs[1]?.export.startBytes ?? 0)} MB`)
  console.log(`load of the machine: ${loadavg()[0]?.toFixed(1)}`)
  return isGood
}

/** Imports records into a new node, restarts it, and exports them. */
async function measure(piko: string, count: number) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-export-'))
  try {
    const records = Array.from({ length: count }, (_, index) => recordOf(index))
    writeFileSync(join(folder, 'import'), await sealBackup(records, PASSPHRASE))
    writeFileSync(join(folder, 'report.cjs'), REPORT)
    writeFileSync(join(folder, 'collect.cjs'), COLLECT)
    const trial = { piko, folder, count }
    return { import: await runAtNode('import', trial), export: await runAtNode('export', trial) }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

async function runAtNode(
  word: (typeof WORDS)[number],
  { piko, folder, count }: { piko: string; folder: string; count: number },
): Promise<Run> {
  const flags = [
    ...['proxy', 'upstream', 'admin', 'cluster.gossip'].map((p) => `${p}.bind-addr=127.0.0.1:0`),
    `state-dir=${join(folder, 'state')}`,
    'log.format=json',
    'shutdown.delay=0',
  ].map((flag) => `--${flag}`)
  const collects = ['--expose-gc', '--require', join(folder, 'collect.cjs')]
  const node = new PikoProcess('node', [process.execPath, ...collects, piko, 'server', ...flags])
  try {
    const { fields } = await node.waitForMessage('node started')
    const url = `http://127.0.0.1:${Number(fields['admin-port'])}`
    const startBytes = await endOfStart(node.pid as number)
    const [cpuBeforeUs, startMs] = [await cpuUsOf(url), performance.now()]
    const verb = word === 'import' ? 'restore' : 'create'
    const line = [piko, 'backup', verb, join(folder, word), `--server.url=${url}`, '--output=json']
    const command = promisify(execFile)(
      process.execPath,
      ['--require', join(folder, 'report.cjs'), ...line],
      { env: { PIKO_BACKUP_PASSPHRASE: PASSPHRASE } },
    )
    const [{ stdout, stderr }, waitMs] = await Promise.all([command, longestWaitMs(url, command)])
    const seconds = (performance.now() - startMs) / 1_000
    const { records, restored = records } = JSON.parse(stdout)
    // A node that has agents adds a key for their tokens.
    if (![count, count + 1].includes(restored)) throw new Error(`${restored} of ${count} records`)
    const { cpuUs, status } = JSON.parse(stderr.trimEnd().split('\n').at(-1) as string)
    const peakBytes = peakBytesOf(readFileSync(`/proc/${node.pid}/status`, 'utf8'))
    return {
      node: { cpuUs: (await cpuUsOf(url)) - cpuBeforeUs, peakBytes },
      command: { cpuUs, peakBytes: peakBytesOf(status) },
      seconds,
      waitMs,
      startBytes,
    }
  } finally {
    await node.stop()
  }
}

/**
 * Returns the peak of memory so far, and resets it (proc(5)) without the garbage of the start. When
 * V8 would collect that is a matter of chance, and it would count against the command.
 */
async function endOfStart(pid: number): Promise<number> {
  const ticker = new Ticker()
  process.kill(pid, 'SIGUSR2')
  await ticker.after(COLLECT_MS)
  ticker.stop()
  const peakBytes = peakBytesOf(readFileSync(`/proc/${pid}/status`, 'utf8'))
  writeFileSync(`/proc/${pid}/clear_refs`, '5')
  return peakBytes
}

/** Of 13 records, 4 are agents, 4 their last visits, 4 revocations, and one is a tenant. */
function recordOf(index: number): object {
  const atMs = Date.now() - index
  const [place, round] = [index % 13, Math.floor(index / 13)]
  // The keys come in no order.
  const key = `pump-${Math.imul(round * 4 + (place % 4), 2_654_435_761) >>> 0}`
  const version = { key, counter: atMs, nodeId: 'n1' }
  const secret = randomBytes(32).toString('base64url')
  if (place < 4) {
    const agent = { publicKey: secret, state: 'approved', labels: { fleet: 'pumps' } }
    const value = { ...agent, listen: [key], joinKeyId: '0123456789abcdef', enrolledAtMs: atMs }
    return { kind: 'agent', ...version, value }
  }
  if (place < 8) {
    const seen = { atMs, version: '0.3.0', platform: 'linux-arm64', address: '10.0.0.1' }
    const listeners = [encodeListener(key, { site: `site-${index % 100}` })]
    return { kind: 'agent-sighting', ...version, value: { ...seen, listeners } }
  }
  if (place < 12) {
    return { kind: 'revocation', ...version, key: `jti:${key}`, value: { sinceMs: atMs } }
  }
  const settings = { auth: { hmac_secret_key: secret } }
  return { kind: 'tenant', ...version, value: { sinceMs: atMs, settings } }
}

async function longestWaitMs(url: string, command: Promise<unknown>): Promise<number> {
  const ticker = new Ticker()
  const ended = command.then(() => true).finally(() => ticker.stop())
  let longestMs = 0
  while ((await Promise.race([ended, ticker.after(50)])) !== true) {
    const startMs = performance.now()
    await (await fetch(`${url}/health`, { headers: { connection: 'close' } })).text()
    longestMs = Math.max(longestMs, performance.now() - startMs)
  }
  return longestMs
}

async function cpuUsOf(url: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text()
  return Number(/^process_cpu_seconds_total (.+)$/m.exec(text)?.[1]) * 1e6
}

function peakBytesOf(status: string): number {
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1]) * 1_024
}

function megabytes(bytes: number): number {
  return Math.round(bytes / 1e6)
}
