import { Agent } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { peakRssBytes, trackCpuWait } from '../process-usage.ts'
import { computeSpread } from '../summary.ts'
import { Client } from './client.ts'
import { ENDPOINT_HEADER } from './path.ts'
import type { Path, Route } from './path.ts'
import type { Row } from './rows.ts'
import type { TrialResult } from './trial.ts'

/** The fraction of a trial's duration that counts as ramp-up. */
const RAMP_UP_FRACTION = 1 / 4
/** Head start for the competing flow, so that it fills the bottleneck queue first. */
const COMPETING_FLOW_HEAD_START_MS = 3_000
const SMALL_REQUEST_PAUSE_MS = 200
const READER_COUNT = 1_000
const READER_CONNECT_TIMEOUT_MS = 60_000
/** Limits concurrent connection attempts, to avoid overflowing a listen backlog. */
const CONNECTING_READERS_MAX = 100

/**
 * Measures the throughput of continuous transfers. Also measures the latency of concurrent small
 * requests, except in the high-bandwidth `far` scenarios.
 */
export async function measureTransfers(path: Path, route: Route, row: Row): Promise<TrialResult> {
  const { load, seconds, laterRttMs } = row
  const downloads = load === 'crowd' ? 8 : Number(load !== 'upload')
  const uploads = load === 'upload' || load === 'both-ways'
  const startTransfers = (sender: Client): Client => {
    for (let count = 0; count < downloads; count += 1) sender.download()
    if (uploads) sender.upload()
    return sender
  }
  const competingClient =
    row.hasForeignFlow === true && startTransfers(new Client(await path.directRoute()))
  if (competingClient) await delay(COMPETING_FLOW_HEAD_START_MS)

  const client = startTransfers(new Client(route))
  const counts = () => {
    const [down, up] = [client.downloadedBytes, route.service.uploadedBytes]
    return { down, up, atMs: performance.now() }
  }
  const start = counts()
  const rampMs = seconds * 1_000 * RAMP_UP_FRACTION
  await delay(rampMs / 2)
  if (laterRttMs !== undefined) path.link.change({ rttMs: laterRttMs })
  await delay(rampMs / 2)

  const waitedShare = trackCpuWait()
  const ramp = counts()
  const ended = delay(seconds * 1_000 - rampMs)
  const smallLatencies = computeSpread(
    row.table === 'far' ? [] : await measureLatenciesUntil(client, ended),
  )
  await ended
  const end = counts()
  const rateSince = ({ down, up, atMs }: typeof end): number =>
    ((end.down + end.up - down - up) * 1_000) / (end.atMs - atMs)
  const failures = [
    client.failure,
    downloads > 0 && end.down === ramp.down && 'the download stalled',
    uploads && end.up === ramp.up && 'the upload stalled',
    competingClient &&
      competingClient.failure !== undefined &&
      `the foreign flow: ${competingClient.failure}`,
  ]
  return {
    rate: rateSince(ramp),
    rateWithRamp: rateSince(start),
    smallMs: smallLatencies.median,
    slowestMs: smallLatencies.max,
    waitedShare: waitedShare(),
    failure: failures.find((failure) => typeof failure === 'string'),
  }
}

/**
 * Sends small requests sequentially on a keep-alive connection until `ended` resolves. Returns
 * their latencies.
 */
async function measureLatenciesUntil(client: Client, ended: Promise<void>): Promise<number[]> {
  const agent = new Agent({ keepAlive: true })
  const over = ended.then(() => 'over')
  const timesMs: number[] = []
  do {
    const startMs = performance.now()
    const outcome = await Promise.race([over, client.sendSmallRequest(agent)])
    const latencyMs = performance.now() - startMs
    // Count an unfinished request only if it is already the slowest.
    if (outcome !== 'over' || latencyMs > Math.max(...timesMs)) timesMs.push(latencyMs)
  } while ((await Promise.race([over, delay(SMALL_REQUEST_PAUSE_MS)])) !== 'over')
  return timesMs
}

/**
 * Measures the peak memory of the node and the agent when many clients request an endless body and
 * never read it.
 */
export async function measureReaders(
  path: Path,
  route: Route,
  { seconds }: Row,
): Promise<TrialResult> {
  const { host, port, service } = route
  const deadlineMs = performance.now() + READER_CONNECT_TIMEOUT_MS
  const waitForReaders = async (count: number): Promise<void> => {
    while (service.downloadCount < count && performance.now() < deadlineMs) await delay(10)
  }
  let failure: string | undefined
  for (let count = 0; count < READER_COUNT; count += 1) {
    await waitForReaders(count - CONNECTING_READERS_MAX)
    const socket = connect(port, host).pause()
    socket.on('error', ({ message }) => (failure ??= `reader: ${message}`))
    socket.write(`GET /endless HTTP/1.1\r\nHost: localhost\r\n${ENDPOINT_HEADER}\r\n\r\n`)
  }
  await waitForReaders(READER_COUNT)
  await delay(seconds * 1_000)
  const servedCount = service.downloadCount
  if (servedCount < READER_COUNT) failure ??= `only ${servedCount} readers reached the service`
  const [nodeBytes = NaN, agentBytes = NaN] = path.processes.map(({ pid }) => peakRssBytes([pid]))
  return { nodeBytes, agentBytes, failure }
}
