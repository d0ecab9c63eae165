import { setTimeout as delay } from 'node:timers/promises'
import { BenchError } from '../bench-error.ts'
import { trackCpuWait } from '../process-usage.ts'
import { Client } from './client.ts'
import type { Path, Route } from './path.ts'
import type { Row } from './rows.ts'
import { SshSession } from './ssh-session.ts'
import type { TrialResult } from './trial.ts'

interface ProbeRequest {
  readonly sentMs: number
  endedMs?: number
  hasPassed?: boolean
}

const PROBE_INTERVAL_MS = 250
/** A request slower than this is assumed to have been stuck on a dead tunnel. */
const SLOW_REQUEST_MS = 1_000
/** Recovery is complete once no request has been slow or failed for this long. */
const STABLE_PERIOD_MS = 5_000
/** How long to wait for a tunnel's closure to propagate to the client and the service. */
const SETTLE_MS = 3_000
const SECOND_AGENT_TIMEOUT_MS = 20_000

/**
 * Measures whether a download and an SSH session survive a period of 100% packet loss, and how soon
 * new requests succeed afterwards.
 */
export async function measureOutage(path: Path, route: Route, row: Row): Promise<TrialResult> {
  const ssh = await SshSession.open(path)
  const downloader = new Client(route)
  downloader.download()
  await waitRandomTime()
  if (downloader.failure !== undefined) return { failure: downloader.failure }

  const waitedShare = trackCpuWait()
  path.link.change({ loss: 1 })
  const pendingEcho = ssh.checkEcho()
  await delay((row.outageSeconds ?? 0) * 1_000)
  path.link.change({})

  const { downloadedBytes } = downloader
  const isAborted = (): boolean => downloader.failure !== undefined
  const hasProgressed = (): boolean => downloader.downloadedBytes > downloadedBytes
  const limitMs = row.seconds * 1_000
  const [recoveryMs, hasEchoed] = await Promise.all([
    measureFirstSuccessMs(new Client(route), limitMs),
    Promise.race([pendingEcho, delay(limitMs, false)]),
    waitUntil(() => hasProgressed() || isAborted(), limitMs),
  ])
  // Wait before checking: the first bytes after the outage may be leftovers from a tunnel that one
  // side has already closed.
  await delay(SETTLE_MS)
  const hasSsh = hasEchoed && (await Promise.race([ssh.checkEcho(), delay(limitMs, false)]))
  return {
    hasDownload: hasProgressed() && !isAborted(),
    hasSsh,
    recoveryMs,
    waitedShare: waitedShare(),
  }
}

/**
 * Measures failover to an endpoint's second agent when the first agent's link fails permanently.
 */
export async function measureDeadLink(path: Path, route: Route, row: Row): Promise<TrialResult> {
  const client = new Client(route)
  const secondService = await path.addNearAgent()
  const deadlineMs = performance.now() + SECOND_AGENT_TIMEOUT_MS
  while (secondService.smallRequestCount === 0) {
    if (performance.now() > deadlineMs) throw new BenchError('the second agent gets no request')
    await Promise.all([client.sendSmallRequest(), delay(PROBE_INTERVAL_MS)])
  }
  await waitRandomTime()
  path.link.change({ loss: 1 })
  return watchRecovery(client, row)
}

/**
 * Measures recovery after the agent's NAT address changes and packets to the old address are
 * dropped.
 */
export async function measureNewAddress(path: Path, route: Route, row: Row): Promise<TrialResult> {
  const client = new Client(route)
  await waitRandomTime()
  path.link.changeNatAddress()
  return watchRecovery(client, row)
}

/**
 * Waits a random time, so that each run interrupts the link at a different point in the keepalive
 * ping interval.
 */
async function waitRandomTime(): Promise<void> {
  await delay(3_000 + Math.random() * 3_000)
}

/**
 * Sends requests at a fixed interval and returns the time until the first one succeeds, or Infinity
 * if none does within `limitMs`.
 */
async function measureFirstSuccessMs(client: Client, limitMs: number): Promise<number> {
  const startMs = performance.now()
  const successTimesMs: number[] = []
  const sendProbe = async (): Promise<void> => {
    if (await client.sendSmallRequest()) successTimesMs.push(performance.now() - startMs)
  }
  while (successTimesMs.length === 0 && performance.now() - startMs < limitMs) {
    void sendProbe()
    await delay(PROBE_INTERVAL_MS)
  }
  return successTimesMs[0] ?? Infinity
}

/**
 * Sends requests at a fixed interval until they are no longer slow or failing, and returns the
 * recovery statistics.
 */
async function watchRecovery(client: Client, { seconds }: Row): Promise<TrialResult> {
  const waitedShare = trackCpuWait()
  const startMs = performance.now()
  const nowMs = (): number => performance.now() - startMs
  const requests: ProbeRequest[] = []
  const sendProbe = async (): Promise<void> => {
    const request: ProbeRequest = { sentMs: nowMs() }
    requests.push(request)
    request.hasPassed = await client.sendSmallRequest()
    request.endedMs = nowMs()
  }
  const getLatencyMs = ({ sentMs, endedMs = nowMs() }: ProbeRequest): number => endedMs - sentMs
  const isSlowOrFailed = (probe: ProbeRequest): boolean =>
    probe.hasPassed === false || getLatencyMs(probe) > SLOW_REQUEST_MS
  // Measure the stable period from when the last slow or failed request finished. While a request
  // hangs, load balancing may steer other requests away from the dead tunnel.
  const isStable = (): boolean => {
    const endsMs = requests.filter(isSlowOrFailed).map(({ endedMs = nowMs() }) => endedMs)
    return nowMs() - Math.max(0, ...endsMs) > STABLE_PERIOD_MS
  }
  while (!isStable() && nowMs() < seconds * 1_000) {
    void sendProbe()
    await delay(PROBE_INTERVAL_MS)
  }
  const healthySinceMs = requests[requests.findLastIndex(isSlowOrFailed) + 1]?.sentMs ?? Infinity
  return {
    recoveryMs:
      isStable() || nowMs() - healthySinceMs > STABLE_PERIOD_MS ? healthySinceMs : Infinity,
    failedCount: requests.filter((probe) => isSlowOrFailed(probe) && probe.hasPassed !== true)
      .length,
    slowestMs: Math.max(...requests.map(getLatencyMs)),
    waitedShare: waitedShare(),
  }
}

async function waitUntil(isDone: () => boolean, limitMs: number): Promise<void> {
  const deadlineMs = performance.now() + limitMs
  while (!isDone() && performance.now() < deadlineMs) await delay(PROBE_INTERVAL_MS)
}
