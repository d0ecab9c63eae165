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
/** A request that takes longer has waited for a dead tunnel. */
const PROMPT_MS = 1_000
/** Requests have recovered when all were prompt for this long. */
const CALM_MS = 5_000
/** The time in which the end of a tunnel reaches the client and the service. */
const SETTLE_MS = 3_000
const SECOND_AGENT_MS = 20_000

/** The link loses every packet for a while, under a download and an ssh session. */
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
  // What arrives first may be the last bytes of a tunnel that one side has closed.
  await delay(SETTLE_MS)
  const hasSsh = hasEchoed && (await Promise.race([ssh.echoes(), delay(limitMs, false)]))
  return { hasDownload: hasMoved() && !isCut(), hasSsh, recoveryMs, waitedShare: waitedShare() }
}

/** The link of one agent dies for good. The endpoint has a second agent. */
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

/** The agent's router gets another address, and the old one leads nowhere. */
export async function measureNewAddress(path: Path, route: Route, row: Row): Promise<Figures> {
  const client = new Client(route)
  await anyMoment()
  path.link.changeNatAddress()
  return watchRecovery(client, row)
}

/** Waits for a random time, so that the runs meet different moments between two pings. */
async function anyMoment(): Promise<void> {
  await delay(3_000 + Math.random() * 3_000)
}

/** Sends new requests until one is answered. */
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

/** Sends new requests until none is slow or fails any more. */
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
  // A request that hangs may keep others from the dead tunnel, so the calm begins at its end.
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
