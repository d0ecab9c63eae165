import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { peakRssBytes, resetPeak } from '../../../benchmarks/process-usage.ts'
import { Ticker } from '../ticker.ts'
import { basic, Client } from './client.ts'
import type { ClientOptions } from './client.ts'
import { ADDRESSES, USER } from './layout.ts'
import type { Orders, Tally } from './party.ts'
import { inTime, QuietClient } from './quiet-client.ts'
import type { Row } from './rows.ts'
import type { Stage } from './stage.ts'

/** The longest wait for an answer of the noisy party, for its proof, and for the first route. */
const STEP_MAX_MS = 30_000

/** How often the counts are read until they are the proof. They lie in three programs. */
const TALLY_EVERY_MS = 20

/** The number of requests that compile a path and give its quiet median. */
const QUIET_REQUESTS = 60

export interface Latency {
  readonly medianMs: number
  /** The median without a noisy party. */
  readonly quietMs: number
}

export interface CellReport {
  readonly requests: number
  /** Failed requests, lost tunnels, bans and missing proofs, one line for each. */
  readonly failures: readonly string[]
  /** Of the quiet client of the same endpoint, and of that of another. */
  readonly same: Latency
  readonly other: Latency
  /** The sum of what the processes of the nodes grew by, at their peaks. */
  readonly rssGrowthBytes: number
}

/** Each cell's party has a network of its own, because earlier ones may still be banned. */
let cells = 0

/**
 * Runs the noisy party of a row beside two quiet clients: for `ms`, and until it has its proof. So
 * a slow machine makes the cell longer. The quiet clients send all that time and notice a stall.
 */
export async function runCell(stage: Stage, row: Row, ms: number): Promise<CellReport> {
  const { ports } = stage.services
  const { noisy, ...quiet } = clientsOf(row, ports[row.door ?? 'proxy'])
  const quietMs = [await quietMedian(stage, quiet.same), await quietMedian(stage, quiet.other)]
  const [same, other] = [new QuietClient(quiet.same), new QuietClient(quiet.other)]
  const rssGrowthBytes = watchMemory(stage.pids())
  const party = fork(stage.services.partyProgram, { execArgv: [] })
  const ticker = new Ticker()
  let failures: readonly string[]
  try {
    await Promise.all([answerOf(party), same.download(stage.services), stage.services.takeTally()])
    // The quiet clients are to wait for Piko, and not for a core that the party has taken.
    setPriority(party.pid as number, constants.priority.PRIORITY_BELOW_NORMAL)
    same.start(['GET', 'POST'])
    other.start(['GET'])
    await answerOf(party, { ...noisy, row: row.name, ports } satisfies Orders)
    await ticker.after(Math.max(ms, row.minMs ?? 0))
    const missing = await untilProven(row, { party, stage, ticker })
    failures = [...((await answerOf(party, 'end')) as string[]), ...missing]
  } catch (error) {
    failures = [`the noisy party: ${(error as Error).message}`]
  }
  // The party stays until then: its end would release the requests that it blocks.
  await Promise.all([same.stop(), other.stop()])
  // The kernel takes a while to close 10,000 sockets, which must not fall into the next cell.
  if (party.kill('SIGKILL')) await once(party, 'exit')
  ticker.stop()
  return {
    requests: same.requests + other.requests,
    failures: [...(await stage.harmDone()), ...same.failures, ...other.failures, ...failures],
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

/** Waits until the counts reach the row's proof. Returns what is missing if they never do. */
async function untilProven(
  row: Row,
  { party, stage, ticker }: { party: ChildProcess; stage: Stage; ticker: Ticker },
): Promise<string[]> {
  const untilMs = performance.now() + STEP_MAX_MS
  const seen: Record<string, number> = {}
  for (;;) {
    for (const [what, count] of Object.entries(await stage.services.takeTally())) {
      seen[what] = (seen[what] ?? 0) + count
    }
    const missing = missingProofs(row, { ...((await answerOf(party, 'tally')) as Tally), ...seen })
    if (missing.length === 0 || performance.now() > untilMs) return missing
    await ticker.after(TALLY_EVERY_MS)
  }
}

function missingProofs({ proof }: Row, tally: Tally): string[] {
  return Object.entries(proof)
    .filter(([what, least]) => (tally[what] ?? 0) < least)
    .map(([what, least]) => `no proof of noise: ${tally[what] ?? 0} of ${least} ${what}`)
}

async function answerOf(party: ChildProcess, message?: string | object): Promise<unknown> {
  if (message !== undefined) party.send(message)
  return (await inTime(once(party, 'message'), STEP_MAX_MS))[0]
}

/** Measured once on a stage, as soon as the endpoint responds. */
async function quietMedian(stage: Stage, options: ClientOptions): Promise<number> {
  const key = JSON.stringify(options)
  const known = stage.quietMs.get(key)
  if (known !== undefined) return known
  const client = new Client(options)
  const durationsMs: number[] = []
  for (const untilMs = performance.now() + STEP_MAX_MS; durationsMs.length < QUIET_REQUESTS;) {
    const sentMs = performance.now()
    try {
      await inTime(client.exchange())
      durationsMs.push(performance.now() - sentMs)
    } catch (cause) {
      if (sentMs > untilMs) throw new Error(`${options.endpoint} does not respond`, { cause })
    }
  }
  client.close()
  const medianMs = durationsMs.toSorted((a, b) => a - b)[QUIET_REQUESTS / 2] as number
  stage.quietMs.set(key, medianMs)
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
