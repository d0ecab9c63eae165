import { expect, test } from 'vitest'
import type { RequestDocument } from '#server/features/inspector/request-operations.ts'
import { serializeHar } from './har.ts'

const OPTIONS = { version: '1.0.0', scheme: 'http' } as const

const REQUEST: RequestDocument = {
  time: '2026-01-02T03:04:05.500Z',
  node_id: 'n1',
  endpoint_id: 'shop',
  method: 'POST',
  host: 'shop.example',
  path: '/cart',
  protocol: 'HTTP/1.1',
  status: 201,
  duration_ms: 500,
  request_bytes: 10,
  response_bytes: 20,
  attempts: 1,
  request_headers: { Accept: ['a', 'b'] },
  response_headers: { 'Content-Type': ['text/plain'] },
}

test("serializeHar: an entry has the request's start time and every value of a repeated header", () => {
  expect(JSON.parse(serializeHar([REQUEST], OPTIONS))).toMatchObject({
    log: {
      version: '1.2',
      creator: { name: 'Piko', version: '1.0.0' },
      entries: [
        {
          startedDateTime: '2026-01-02T03:04:05.000Z',
          time: 500,
          request: {
            url: 'http://shop.example/cart',
            headers: [
              { name: 'Accept', value: 'a' },
              { name: 'Accept', value: 'b' },
            ],
          },
          response: { status: 201, content: { size: 20, mimeType: 'text/plain' } },
        },
      ],
    },
  })
})

test('serializeHar: includes recorded bodies as text or base64', () => {
  const request = {
    ...REQUEST,
    request_body: { base64: 'AAEC', truncated: true },
    response_body: { text: 'thanks', truncated: false },
  }
  const { log } = JSON.parse(serializeHar([request], OPTIONS)) as { log: { entries: object[] } }
  expect(log.entries[0]).toMatchObject({
    request: { postData: { text: 'AAEC', encoding: 'base64', comment: 'truncated' } },
    response: { content: { size: 20, mimeType: 'text/plain', text: 'thanks' } },
  })
})
