import { setTimeout as delay } from 'node:timers/promises'
import { BenchError } from '../bench-error.ts'
import { watchWaiting } from '../process-usage.ts'
import { Client } from './client.ts'
import type { Path, Route } from './path.ts'
import type { Row } from './rows.ts'
import { SshSession } from './ssh-session.ts'
import type { Figures } from './trial.ts'

interface NewRequest {
  readonly sentMs: number
  endedMs?: number
  hasPassed?: boolean
}

const ASK_EVERY_MS = 250
/** A request slower than this is assumed to have been stuck on a dead tunnel. */
const PROMPT_MS = 1_000
/** Recovery is complete once no request has been slow or failed for this long. */
const CALM_MS = 5_000
/** How long to wait for a tunnel's closure to propagate to the client and the service. */
const SETTLE_MS = 3_000
const SECOND_AGENT_MS = 20_000

/**
 * Measures whether a download and an SSH session survive a period of 100% packet loss, and how soon
 * new requests succeed afterwards.
 */
export async function measureOutage(path: Path, route: Route, row: Row): Promise<Figures> {
  const ssh = await SshSession.open(path)
  const downloader = new Client(route)
  downloader.download()
  await anyMoment()
  if (downloader.failure !== undefined) return { failure: downloader.failure }

  const waitedShare = watchWaiting()
  path.link.change({ loss: 1 })
  const typed = ssh.echoes()
  await delay((row.outageSeconds ?? 0) * 1_000)
  path.link.change({})

  const { downloadedBytes } = downloader
  const isCut = (): boolean => downloader.failure !== undefined
  const hasMoved = (): boolean => downloader.downloadedBytes > downloadedBytes
  const limitMs = row.seconds * 1_000
  const [recoveryMs, hasEchoed] = await Promise.all([
    firstAnswerMs(new Client(route), limitMs),
    Promise.race([typed, delay(limitMs, false)]),
    until(() => hasMoved() || isCut(), limitMs),
  ])
  // Wait before checking: the first bytes after the outage may be leftovers from a tunnel that one
  // side has already closed.
  await delay(SETTLE_MS)
  const hasSsh = hasEchoed && (await Promise.race([ssh.echoes(), delay(limitMs, false)]))
  return { hasDownload: hasMoved() && !isCut(), hasSsh, recoveryMs, waitedShare: waitedShare() }
}

/**
 * Measures failover to an endpoint's second agent when the first agent's link fails permanently.
 */
export async function measureDeadLink(path: Path, route: Route, row: Row): Promise<Figures> {
  const client = new Client(route)
  const second = await path.addNearAgent()
  const deadlineMs = performance.now() + SECOND_AGENT_MS
  while (second.smallCount === 0) {
    if (performance.now() > deadlineMs) throw new BenchError('the second agent gets no request')
    await Promise.all([client.ask(), delay(ASK_EVERY_MS)])
  }
  await anyMoment()
  path.link.change({ loss: 1 })
  return watchRecovery(client, row)
}

/**
 * Measures recovery after the agent's NAT address changes and packets to the old address are
 * dropped.
 */
export async function measureNewAddress(path: Path, route: Route, row: Row): Promise<Figures> {
  const client = new Client(route)
  await anyMoment()
  path.link.changeNatAddress()
  return watchRecovery(client, row)
}

/**
 * Waits a random time, so that each run interrupts the link at a different point in the keepalive
 * ping interval.
 */
async function anyMoment(): Promise<void> {
  await delay(3_000 + Math.random() * 3_000)
}

/**
 * Sends requests at a fixed interval and returns the time until the first one succeeds, or Infinity
 * if none does within `limitMs`.
 */
async function firstAnswerMs(client: Client, limitMs: number): Promise<number> {
  const startMs = performance.now()
  const answersMs: number[] = []
  const ask = async (): Promise<void> => {
    if (await client.ask()) answersMs.push(performance.now() - startMs)
  }
  while (answersMs.length === 0 && performance.now() - startMs < limitMs) {
    void ask()
    await delay(ASK_EVERY_MS)
  }
  return answersMs[0] ?? Infinity
}

/**
 * Sends requests at a fixed interval until they are no longer slow or failing, and returns the
 * recovery statistics.
 */
async function watchRecovery(client: Client, { seconds }: Row): Promise<Figures> {
  const waitedShare = watchWaiting()
  const startMs = performance.now()
  const nowMs = (): number => performance.now() - startMs
  const requests: NewRequest[] = []
  const ask = async (): Promise<void> => {
    const request: NewRequest = { sentMs: nowMs() }
    requests.push(request)
    request.hasPassed = await client.ask()
    request.endedMs = nowMs()
  }
  const tookMs = ({ sentMs, endedMs = nowMs() }: NewRequest): number => endedMs - sentMs
  const isTroubled = (one: NewRequest): boolean =>
    one.hasPassed === false || tookMs(one) > PROMPT_MS
  // Measure the stable period from when the last slow or failed request finished. While a request
  // hangs, load balancing may steer other requests away from the dead tunnel.
  const isCalm = (): boolean => {
    const endsMs = requests.filter(isTroubled).map(({ endedMs = nowMs() }) => endedMs)
    return nowMs() - Math.max(0, ...endsMs) > CALM_MS
  }
  while (!isCalm() && nowMs() < seconds * 1_000) {
    void ask()
    await delay(ASK_EVERY_MS)
  }
  const promptSinceMs = requests[requests.findLastIndex(isTroubled) + 1]?.sentMs ?? Infinity
  return {
    recoveryMs: isCalm() || nowMs() - promptSinceMs > CALM_MS ? promptSinceMs : Infinity,
    failedCount: requests.filter((one) => isTroubled(one) && one.hasPassed !== true).length,
    slowestMs: Math.max(...requests.map(tookMs)),
    waitedShare: waitedShare(),
  }
}

async function until(isDone: () => boolean, limitMs: number): Promise<void> {
  const deadlineMs = performance.now() + limitMs
  while (!isDone() && performance.now() < deadlineMs) await delay(ASK_EVERY_MS)
}
