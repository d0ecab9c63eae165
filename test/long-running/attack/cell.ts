import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { peakRssBytes, resetPeak } from '../../../benchmarks/process-usage.ts'
import { Ticker } from '../ticker.ts'
import { basic, Client } from './client.ts'
import type { ClientOptions } from './client.ts'
import { ADDRESSES, USER } from './layout.ts'
import type { AttackerConfig, Tally } from './attacker.ts'
import { withTimeout, QuietClient } from './quiet-client.ts'
import type { Row } from './rows.ts'
import type { Testbed } from './testbed.ts'

/** The timeout for an attacker's reply, for a row's minimum counts, and for the first route. */
const STEP_MAX_MS = 30_000

/** The polling interval for the counters of the attacker, the service and the name server. */
const TALLY_EVERY_MS = 20

/** The number of requests that compile a path and give its quiet median. */
const QUIET_REQUESTS = 60

export interface Latency {
  readonly medianMs: number
  /** The median without an attacker. */
  readonly quietMs: number
}

export interface CellReport {
  readonly requests: number
  /** Failed requests, lost tunnels, bans and counts below their minimum, one line for each. */
  readonly failures: readonly string[]
  /** The latency of the quiet clients of the attacked endpoint and of another endpoint. */
  readonly same: Latency
  readonly other: Latency
  /** The peak memory growth of all node processes, summed. */
  readonly rssGrowthBytes: number
}

/** Each cell's attacker gets its own subnet, because earlier attackers may still be banned. */
let cells = 0

/**
 * Runs a row's attacker next to two quiet clients, for at least `ms` and until the row's minimum
 * counts are reached, so a slow machine takes longer. The quiet clients send requests throughout,
 * and so detect a stall.
 */
export async function runCell(testbed: Testbed, row: Row, ms: number): Promise<CellReport> {
  const { ports } = testbed.services
  const { noisy, ...quiet } = clientsOf(row, ports[row.entryPort ?? 'proxy'])
  const quietMs = [await quietMedian(testbed, quiet.same), await quietMedian(testbed, quiet.other)]
  const [same, other] = [new QuietClient(quiet.same), new QuietClient(quiet.other)]
  const rssGrowthBytes = watchMemory(testbed.pids())
  const attacker = fork(testbed.services.attackerProgram, { execArgv: [] })
  const ticker = new Ticker()
  let failures: readonly string[]
  try {
    await Promise.all([
      answerOf(attacker),
      same.download(testbed.services),
      testbed.services.takeTally(),
    ])
    // The quiet clients' latency should measure Piko, not CPU contention with the attacker.
    setPriority(attacker.pid as number, constants.priority.PRIORITY_BELOW_NORMAL)
    same.start(['GET', 'POST'])
    other.start(['GET'])
    await answerOf(attacker, { ...noisy, row: row.name, ports } satisfies AttackerConfig)
    await ticker.after(Math.max(ms, row.minMs ?? 0))
    const missing = await waitForMinCounts(row, { attacker, testbed, ticker })
    failures = [...((await answerOf(attacker, 'end')) as string[]), ...missing]
  } catch (error) {
    failures = [`the attacker: ${(error as Error).message}`]
  }
  // Stop these first: killing the attacker would release the requests that it blocks.
  await Promise.all([same.stop(), other.stop()])
  // The kernel takes a while to close 10,000 sockets, which must not fall into the next cell.
  if (attacker.kill('SIGKILL')) await once(attacker, 'exit')
  ticker.stop()
  return {
    requests: same.requests + other.requests,
    failures: [
      ...(await testbed.collectFailures()),
      ...same.failures,
      ...other.failures,
      ...failures,
    ],
    same: { medianMs: same.medianMs, quietMs: quietMs[0] as number },
    other: { medianMs: other.medianMs, quietMs: quietMs[1] as number },
    rssGrowthBytes: rssGrowthBytes(),
  }
}

function clientsOf({ endpoint = 'go', headers }: Row, port: number) {
  cells += 1
  const password = endpoint === 'guarded' && basic(USER.name, USER.password)
  return {
    noisy: { port, endpoint, headers, address: `127.${1 + (cells >> 8)}.${cells % 256}.1` },
    same: { port, endpoint, headers: { ...headers, ...password }, address: ADDRESSES.sameClient },
    other: { port, endpoint: 'other', address: ADDRESSES.otherClient },
  }
}

/** Waits for the row's minimum counts. On timeout, returns those that were not reached. */
async function waitForMinCounts(
  row: Row,
  { attacker, testbed, ticker }: { attacker: ChildProcess; testbed: Testbed; ticker: Ticker },
): Promise<string[]> {
  const untilMs = performance.now() + STEP_MAX_MS
  const seen: Record<string, number> = {}
  for (;;) {
    for (const [what, count] of Object.entries(await testbed.services.takeTally())) {
      seen[what] = (seen[what] ?? 0) + count
    }
    const missing = findMissingCounts(row, {
      ...((await answerOf(attacker, 'tally')) as Tally),
      ...seen,
    })
    if (missing.length === 0 || performance.now() > untilMs) return missing
    await ticker.after(TALLY_EVERY_MS)
  }
}

function findMissingCounts({ minCounts }: Row, tally: Tally): string[] {
  return Object.entries(minCounts)
    .filter(([what, least]) => (tally[what] ?? 0) < least)
    .map(([what, least]) => `too little attack traffic: ${tally[what] ?? 0} of ${least} ${what}`)
}

async function answerOf(attacker: ChildProcess, message?: string | object): Promise<unknown> {
  if (message !== undefined) attacker.send(message)
  return (await withTimeout(once(attacker, 'message'), STEP_MAX_MS))[0]
}

/** The baseline median latency. Measured once per testbed, as soon as the endpoint responds. */
async function quietMedian(testbed: Testbed, options: ClientOptions): Promise<number> {
  const key = JSON.stringify(options)
  const known = testbed.quietMs.get(key)
  if (known !== undefined) return known
  const client = new Client(options)
  const durationsMs: number[] = []
  for (const untilMs = performance.now() + STEP_MAX_MS; durationsMs.length < QUIET_REQUESTS;) {
    const sentMs = performance.now()
    try {
      await withTimeout(client.exchange())
      durationsMs.push(performance.now() - sentMs)
    } catch (cause) {
      if (sentMs > untilMs) throw new Error(`${options.endpoint} does not respond`, { cause })
    }
  }
  client.close()
  const medianMs = durationsMs.toSorted((a, b) => a - b)[QUIET_REQUESTS / 2] as number
  testbed.quietMs.set(key, medianMs)
  return medianMs
}

/** Returns a function that tells by how much the processes have grown; NaN if one has ended. */
function watchMemory(pids: readonly number[]): () => number {
  const peaks = () => {
    try {
      return pids.reduce((sum, pid) => sum + peakRssBytes([pid]), 0)
    } catch {
      return Number.NaN
    }
  }
  resetPeak(pids)
  const before = peaks()
  return () => peaks() - before
}
