import type {
  CapturedBodyDocument,
  CapturedRequestDocument,
} from '#server/features/inspector/capture-operations.ts'
import type { RequestDocument } from '#server/features/inspector/request-operations.ts'

type HeaderMap = RequestDocument['request_headers']

interface HarOptions {
  readonly version: string
  readonly scheme: 'http' | 'https'
  readonly comment?: string | undefined
}

/** Serializes requests as an HTTP Archive (HAR 1.2), which browsers and other tools can import. */
export function serializeHar(
  requests: readonly CapturedRequestDocument[],
  { version, scheme, comment }: HarOptions,
): string {
  const creator = { name: 'Piko', version }
  const entries = requests.map((request) => toHarEntry(request, scheme))
  return JSON.stringify({ log: { version: '1.2', creator, comment, entries } })
}

function toHarEntry(request: CapturedRequestDocument, scheme: string): object {
  const { time, duration_ms: durationMs, protocol, response_headers: headers } = request
  const { request_body: requestBody, response_body: responseBody } = request
  return {
    startedDateTime: new Date(Date.parse(time) - durationMs).toISOString(),
    time: durationMs,
    request: {
      method: request.method,
      url: `${scheme}://${request.host}${request.path}`,
      httpVersion: protocol,
      headers: toHarHeaders(request.request_headers),
      queryString: [],
      cookies: [],
      headersSize: -1,
      bodySize: request.request_bytes,
      ...(requestBody !== undefined && {
        postData: {
          mimeType: getContentType(request.request_headers),
          params: [],
          ...toHarContent(requestBody),
        },
      }),
    },
    response: {
      status: request.status,
      statusText: '',
      httpVersion: protocol,
      headers: toHarHeaders(headers),
      cookies: [],
      content: {
        size: request.response_bytes,
        mimeType: getContentType(headers),
        ...(responseBody !== undefined && toHarContent(responseBody)),
      },
      redirectURL: '',
      headersSize: -1,
      bodySize: request.response_bytes,
    },
    cache: {},
    // The node records only the total duration, so report all of it as wait time.
    timings: { send: 0, wait: durationMs, receive: 0 },
    comment: [request.endpoint_id, request.node_id, request.reason].filter(Boolean).join(', '),
  }
}

function getContentType(headers: HeaderMap): string {
  const contentTypeHeader = Object.entries(headers).find(
    ([name]) => name.toLowerCase() === 'content-type',
  )
  return contentTypeHeader?.[1][0] ?? ''
}

function toHarContent({ text, base64 = '', truncated }: CapturedBodyDocument): object {
  return {
    ...(text === undefined ? { text: base64, encoding: 'base64' } : { text }),
    ...(truncated && { comment: 'truncated' }),
  }
}

function toHarHeaders(headers: HeaderMap): object[] {
  return Object.entries(headers).flatMap(([name, values]) =>
    values.map((value) => ({ name, value })),
  )
}
