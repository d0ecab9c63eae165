import type {
  CapturedBodyDocument,
  CapturedRequestDocument,
} from '../../src/server/features/inspector/capture-operations.ts'
import type { RequestDocument } from '../../src/server/features/inspector/request-operations.ts'

type Fields = RequestDocument['request_headers']

/** Serializes requests as an HTTP Archive (HAR 1.2), which browsers and other tools can import. */
export function harOf(requests: readonly CapturedRequestDocument[], version: string): string {
  const creator = { name: 'Piko', version }
  return JSON.stringify({ log: { version: '1.2', creator, entries: requests.map(entryOf) } })
}

function entryOf(request: CapturedRequestDocument): object {
  const { time, duration_ms: durationMs, protocol, response_headers: fields } = request
  const { request_body: sent, response_body: received } = request
  return {
    startedDateTime: new Date(Date.parse(time) - durationMs).toISOString(),
    time: durationMs,
    request: {
      method: request.method,
      url: `http://${request.host}${request.path}`,
      httpVersion: protocol,
      headers: headersOf(request.request_headers),
      queryString: [],
      cookies: [],
      headersSize: -1,
      bodySize: request.request_bytes,
      ...(sent !== undefined && {
        postData: { mimeType: typeOf(request.request_headers), params: [], ...contentOf(sent) },
      }),
    },
    response: {
      status: request.status,
      statusText: '',
      httpVersion: protocol,
      headers: headersOf(fields),
      cookies: [],
      content: {
        size: request.response_bytes,
        mimeType: typeOf(fields),
        ...(received !== undefined && contentOf(received)),
      },
      redirectURL: '',
      headersSize: -1,
      bodySize: request.response_bytes,
    },
    cache: {},
    // The node records only the total duration.
    timings: { send: 0, wait: durationMs, receive: 0 },
    comment: [request.endpoint_id, request.node_id, request.reason].filter(Boolean).join(', '),
  }
}

function typeOf(fields: Fields): string {
  const type = Object.entries(fields).find(([name]) => name.toLowerCase() === 'content-type')
  return type?.[1][0] ?? ''
}

function contentOf({ text, base64 = '', truncated }: CapturedBodyDocument): object {
  return {
    ...(text === undefined ? { text: base64, encoding: 'base64' } : { text }),
    ...(truncated && { comment: 'the beginning' }),
  }
}

function headersOf(fields: Fields): object[] {
  return Object.entries(fields).flatMap(([name, values]) =>
    values.map((value) => ({ name, value })),
  )
}
