import { expect, onTestFinished, test, vi } from 'vitest'
import { adminPort } from '#test/support/admin/admin-port.ts'
import { events, type EventOptions, type PikoError } from './index.ts'

const sent = (id: string) => `id: ${id}.l1\nevent: node.left\ndata: {"id":"${id}"}\n\n`

async function idsOf(count: number, options: EventOptions): Promise<string[]> {
  const ids: string[] = []
  for await (const { id } of events(options)) if (ids.push(id) === count) break
  return ids
}

test('events: resumes after the last event and skips duplicates', async () => {
  const asked: unknown[] = []
  const url = await adminPort(({ url: path, headers }, response) => {
    asked.push([path, headers['last-event-id']])
    // The first response ends in the middle of an event.
    response.end(asked.length === 1 ? `${sent('a')}${sent('b')}id: x` : sent('b') + sent('c'))
  })
  const types = ['node.*', 'endpoint.offline'] as const
  expect(await idsOf(3, { url, types, subject: 'n&1' })).toEqual(['a', 'b', 'c'])
  const query = '/api/v1/events?types=node.*%2Cendpoint.offline&subject=n%261'
  expect(asked).toEqual([
    [query, undefined],
    [query, 'b.l1'],
  ])
})

test('events: reconnects after an idle timeout, but not while the application is busy', async () => {
  let connections = 0
  const url = await adminPort((_request, response) => {
    connections += 1
    response.write(sent(String(connections)))
  })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const reasons: string[] = []
  const options = { url, onReconnecting: ({ message }: PikoError) => void reasons.push(message) }
  const stream = events(options)
  await stream.next()
  await vi.advanceTimersByTimeAsync(120_000)
  expect(reasons).toEqual([])
  const later: unknown[] = []
  void stream.next().then(({ value }) => later.push(value))
  while (later.length === 0) await vi.advanceTimersByTimeAsync(10_000)
  expect(later).toMatchObject([{ id: '2' }])
  expect(reasons).toEqual(['the event stream timed out: no data from the node'])
  await stream.return()
})

test('events: throws on a rejection that is not retryable', async () => {
  const refuse = async (status: number, body: string) => {
    const url = await adminPort((_request, response) => response.writeHead(status).end(body))
    return idsOf(1, { url }).catch((error: unknown) => error)
  }
  expect(await refuse(401, '{"error":"missing authorization"}')).toMatchObject({
    code: 'unauthorized',
    message: '401: missing authorization',
  })
  expect(await refuse(400, '{"error":"missing endpoint id"}')).toMatchObject({
    code: 'rejected',
    message: expect.stringMatching(/is the proxy port of a Piko node; .* admin port \(8002/),
  })
})

test('events: retries until aborted when no node is reachable', async () => {
  const program = new AbortController()
  const reasons: string[] = []
  const onReconnecting = (reason: PikoError): void => {
    if (reasons.push(reason.code) === 3) program.abort()
  }
  const options = { url: 'http://127.0.0.1:1', onReconnecting, signal: program.signal }
  await expect(idsOf(1, options)).rejects.toMatchObject({ code: 'aborted' })
  expect(reasons).toEqual(['unreachable', 'unreachable', 'unreachable'])
})

test('events: the error for an invalid option names the option', async () => {
  await expect(idsOf(1, { url: 'localhost:8002' })).rejects.toMatchObject({
    code: 'invalid-option',
    message: 'url: localhost:8002 is not an http or https URL',
  })
})
