import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '#test/support/http/http-service.ts'
import { classifyResponse, WebhookReceiver } from './webhook-receiver.ts'

const NOON = Date.parse('2026-07-01T12:00:00Z')

test.each([
  [204, undefined, { kind: 'accepted' }],
  [410, undefined, { kind: 'gone' }],
  [302, undefined, { kind: 'failed', retryAfterMs: 0 }],
  [400, 'soon', { kind: 'refused', retryAfterMs: 0 }],
  [409, '7', { kind: 'refused', retryAfterMs: 7_000 }],
  [429, '120', { kind: 'failed', retryAfterMs: 120_000 }],
  [503, 'Wed, 01 Jul 2026 12:00:30 GMT', { kind: 'failed', retryAfterMs: 30_000 }],
  [503, 'Wed, 01 Jul 2026 11:00:00 GMT', { kind: 'failed', retryAfterMs: 0 }],
])('classifyResponse: classifies status %d with Retry-After %s', (status, retryAfter, outcome) => {
  expect(classifyResponse({ status, retryAfter }, NOON)).toEqual(outcome)
})

test.each([1, 1_000_000])(
  'WebhookReceiver: aborts a response whose body sends %d bytes and never ends',
  async (size) => {
    let closed: Promise<unknown> | undefined
    const service = await HttpService.start((_request, response) => {
      closed = once(response, 'close')
      response.write(Buffer.alloc(size))
    })
    onTestFinished(async () => service.close())
    const receiver = new WebhookReceiver(new URL(`http://127.0.0.1:${service.port}/`))
    onTestFinished(() => receiver.close())
    expect(await receiver.post('{}', {})).toMatchObject({ status: 200 })
    await closed
  },
)
