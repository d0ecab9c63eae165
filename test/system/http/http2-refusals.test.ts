import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { frames } from '../../support/http2/http2-frames.ts'
import { dialHttp2 } from '../../support/http2/http2-wire.ts'
import { startAgent } from '../../support/piko/piko.ts'
import { http2Head, HTTP2_ATTEMPTS } from '../../support/http2/refused-http2-requests.ts'
import type { Http2Attempt } from '../../support/http2/refused-http2-requests.ts'
import { repetitions } from '../../support/runner/repetitions.ts'

/**
 * No service reads more requests than HTTP/2 clients have sent, whatever a request contains. Each
 * line of the table is tried `PIKO_REPETITIONS` times in each position.
 */
const REPETITIONS = repetitions(1)
const AT_ONCE = 8

/** The paths of the requests on one connection. */
type Position = readonly ('/front' | '/refused' | '/behind')[]

const POSITIONS: readonly Position[] = [
  ['/refused'],
  ['/refused', '/behind'],
  ['/front', '/refused'],
  ['/front', '/refused', '/behind'],
]

/** Responds to everything, and counts by the path. */
async function startService() {
  const counts = new Map<string, number>()
  const service = await HttpService.start((request, response) => {
    const { url = '' } = request
    counts.set(url, (counts.get(url) ?? 0) + 1)
    request.resume().once('end', () => response.end())
  })
  onTestFinished(async () => service.close())
  return { service, counts }
}

const get = (streamId: number, path: string) =>
  frames.head(streamId, http2Head('GET', path), { end: true })

/** The outcomes of an attempt and of the good requests around it, sent in one write. */
async function outcomesOf(proxy: HostPort, attempt: Http2Attempt, paths: Position) {
  const client = await dialHttp2(proxy)
  const streams = paths.map((path, i) => ({ id: 2 * i + 1, path }))
  client.send(
    ...streams.flatMap(({ id, path }) =>
      path === '/refused' ? attempt.frames(id, path) : [get(id, path)],
    ),
  )
  const responses = await Promise.all(streams.map(async ({ id }) => client.responseTo(id)))
  client.socket.destroy()
  return responses.map(({ outcome }) => outcome).join(', ')
}

async function tryAttempt(proxy: HostPort, attempt: Http2Attempt, paths: Position) {
  const seen: Record<string, number> = {}
  let left = REPETITIONS
  const worker = async (): Promise<void> => {
    while (left-- > 0) {
      const outcomes = await outcomesOf(proxy, attempt, paths)
      seen[outcomes] = (seen[outcomes] ?? 0) + 1
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, worker))
  return seen
}

async function tryTable(proxy: HostPort, counts: Map<string, number>, paths: Position) {
  const wrong: unknown[] = []
  for (const attempt of HTTP2_ATTEMPTS) {
    counts.clear()
    const seen = await tryAttempt(proxy, attempt, paths)
    // What was let through before has reached the service when this has.
    await send(proxy, { path: '/after' })
    const { '/refused': reached = 0, '/after': _, ...others } = Object.fromEntries(counts)
    const outcomes = paths.map((path) => (path === '/refused' ? attempt.outcome : '200'))
    const isRight =
      seen[outcomes.join(', ')] === REPETITIONS &&
      paths.every((path) => path === '/refused' || others[path] === REPETITIONS) &&
      (attempt.reachesService === 'perhaps' ||
        reached === (attempt.reachesService === 'always' ? REPETITIONS : 0)) &&
      Object.keys(others).length === paths.length - 1
    if (!isRight)
      wrong.push({ name: attempt.name, paths, seen, counts: Object.fromEntries(counts) })
  }
  return wrong
}

const LONG = { timeout: 120_000 + REPETITIONS * 4_000 }

test(
  'HTTP/2: a service receives only the requests that were sent, and none smuggled inside them',
  LONG,
  async () => {
    const { service, counts } = await startService()
    const [own, other] = (await startCluster(2)) as [ClusterMember, ClusterMember]
    await startAgent(own.addresses.upstream, service)
    await waitForEndpoint(other, own.id)
    for (const paths of POSITIONS) {
      expect(await tryTable(own.addresses.proxy, counts, paths)).toEqual([])
      expect(await tryTable(other.addresses.proxy, counts, paths)).toEqual([])
    }
  },
)
