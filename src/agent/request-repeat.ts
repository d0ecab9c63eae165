import type { OutgoingHttpHeaders } from 'node:http'
import { withoutHopByHop } from '../http/hop-by-hop.ts'
import { fieldValues, type Fields } from '../http/fields.ts'
import { sendRequest } from '../net/outbound/http-request.ts'
import { formatHostPort } from '../std/host-port.ts'
import { describeError } from '../std/errors.ts'
import type { PastRequest } from './request-history.ts'

const TIMEOUT_MS = 30_000

/** Why a request cannot be repeated; undefined if it can. */
export function repeatObstacle({
  body,
  isUpgrade,
  destination: { service },
}: PastRequest): string | undefined {
  if (isUpgrade) return 'the client asked for another protocol'
  if (body === undefined) return 'its body was too long to keep'
  return service.h2c ? 'the service speaks HTTP/2 without TLS' : undefined
}

/**
 * Sends a request to the service once more, as the client sent it, and reads the whole response. A
 * service that gives none is a result, too.
 */
export async function repeatRequest(past: PastRequest): Promise<Omit<PastRequest, 'id'>> {
  const { service, serviceTls, rewrite } = past.destination
  const startedMs = performance.now()
  const result = { ...past, timeMs: Date.now(), repeats: past.id, responseBytes: 0 }
  const ended = () => performance.now() - startedMs
  try {
    const { method, target, fields, body } = past
    const passed = withoutHopByHop(fields)
    const response = await sendRequest({
      url: new URL(`${service.tls ? 'https' : 'http'}://${formatHostPort(service)}`),
      socketPath: service.path,
      tls: service.tls ? serviceTls() : undefined,
      proxyUrl: 'none',
      isOfClient: true,
      method,
      path: `${service.basePath}${target}`,
      headers: headersOf(rewrite?.request(method, passed) ?? passed),
      body: body?.length === 0 ? undefined : body,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    let responseBytes = 0
    for await (const piece of response) responseBytes += (piece as Buffer).length
    return {
      ...result,
      status: response.statusCode ?? 0,
      responseFields: response.rawHeaders,
      responseBytes,
      durationMs: ended(),
      reason: undefined,
    }
  } catch (error) {
    const reason = describeError(error)
    return { ...result, status: 502, responseFields: [], durationMs: ended(), reason }
  }
}

/** Fields of the same name stay separate. */
function headersOf(fields: Readonly<Fields>): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = {}
  for (let i = 0; i < fields.length; i += 2) {
    const name = (fields[i] as string).toLowerCase()
    // A list, even of one value, is refused for some names.
    const values = fieldValues(fields, name)
    headers[name] = values.length === 1 ? values[0] : values
  }
  delete headers['content-length']
  return headers
}
