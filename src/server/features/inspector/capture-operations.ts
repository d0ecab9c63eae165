import { parseDuration } from '#std/duration.ts'
import {
  missingNodeSchema,
  WRITE_RESULT_PROPERTIES,
  type EndpointName,
  ENDPOINT_PARAMETERS,
} from '../../admin/api/property-schemas.ts'
import { ApiError, invalidDurationError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import { requestProperties } from './request-operations.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  text,
  time,
  type InferValue,
} from '../../admin/api/schema.ts'
import { keepAccessible, type TenantBinding } from '../../admin/api/scoped-access.ts'

const captureProperties = {
  endpoint_id: text('The endpoint ID.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  since: time('When the capture started.'),
  until: time('When the capture ends or ended.'),
  running: flag('Whether the capture is still recording.'),
  kept_until: time('When the capture and its requests will be deleted.'),
}

const captureSchema = object('Capture', "A capture of an endpoint's requests.", captureProperties)

const capturesSchema = object('Captures', 'All captures, including finished ones.', {
  captures: list('The captures.', captureSchema),
})

const body = object('CapturedBody', 'The start of a body, after decoding its `Content-Encoding`.', {
  text: optional(text('The first 4 KiB of a text body.')),
  base64: optional(
    text('The first 4 KiB in base64, if the body is binary or its encoding is unknown.'),
  ),
  truncated: flag('Whether the body was truncated.'),
})

const capturedRequestSchema = object('CapturedRequest', 'A captured request.', {
  ...requestProperties,
  request_body: optional(body),
  response_body: optional(body),
})

const capturedRequestsSchema = object(
  'CapturedRequests',
  'A capture and one page of its requests.',
  {
    ...captureProperties,
    bodies: flag(
      'Whether the responding node records request and response bodies (`admin.inspector.bodies`).',
    ),
    requests: list('The requests after the cursor, oldest first.', capturedRequestSchema),
    total: integer('The number of requests stored for this capture, across all nodes.'),
    dropped: integer('The number of older requests that were dropped to make room for newer ones.'),
    next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
    latest: text('The `cursor` to pass when polling for newer requests.'),
    missing_nodes: list(
      'Nodes that did not respond, or that stopped or started after the capture began. Their ' +
        'requests may be missing.',
      missingNodeSchema,
    ),
  },
)

const deleteResultSchema = object(
  'DeletedCapture',
  'The result of deleting a capture and its requests.',
  WRITE_RESULT_PROPERTIES,
)

export type CaptureDocument = InferValue<typeof captureSchema>
export type CapturesDocument = InferValue<typeof capturesSchema>
export type CapturedBodyDocument = InferValue<typeof body>
export type CapturedRequestDocument = InferValue<typeof capturedRequestSchema>
export type CapturedRequestsDocument = InferValue<typeof capturedRequestsSchema>
export type DeletedCaptureDocument = InferValue<typeof deleteResultSchema>

/**
 * Manages captures. `stop`, `delete` and `read` return undefined if the endpoint has no capture.
 */
export interface CaptureStore {
  list(): CapturesDocument
  begin(
    name: EndpointName,
    durationMs: number,
    caller: TenantBinding,
  ): Promise<CaptureDocument | ApiError>
  stop(name: EndpointName): Promise<CaptureDocument | undefined>
  delete(name: EndpointName): Promise<DeletedCaptureDocument | undefined>
  read(name: EndpointName, cursor?: string): Promise<CapturedRequestsDocument | undefined>
}

const DURATION_MAX_MS = 300_000

const listCaptures = operation({
  id: 'listCaptures',
  method: 'GET',
  path: '/captures',
  scope: 'local',
  resource: 'capture',
  confinedBy: 'handler',
  summary: 'Lists the request captures.',
  response: capturesSchema,
  respond: (store: CaptureStore, request) => ({
    captures: keepAccessible(request, store.list().captures),
  }),
})

const startCapture = operation({
  id: 'startCapture',
  method: 'POST',
  path: '/endpoints/{id}/capture',
  scope: 'write',
  resource: 'capture',
  confinedBy: 'handler',
  summary: "Starts recording all of an endpoint's requests for a limited time.",
  description:
    "Within 2 s, all nodes start recording the endpoint's traffic. A request is recorded " +
    'when it completes, and a connection when it opens. What looks like a credential in a ' +
    'path or header is redacted. If `admin.inspector.bodies` is set, the first 4 KiB of each ' +
    'body are recorded too, unredacted. If the endpoint ' +
    'has a finished capture, the new capture replaces it.',
  ...ENDPOINT_PARAMETERS,
  body: object('CaptureRequest', 'The duration of the capture.', {
    for: optional(nonEmpty(text('How long to record, at most `5m`. Defaults to `1m`.'))),
  }),
  auditFields: ({ for: duration = '1m' }) => ({ duration }),
  response: captureSchema,
  respond: async (
    store: CaptureStore,
    { params: { id }, query: { tenant }, body: requestBody, boundTenantId },
  ) => {
    const durationMs = parseDuration(requestBody.for ?? '1m')
    if (durationMs === undefined || durationMs <= 0 || durationMs > DURATION_MAX_MS) {
      return invalidDurationError('for', 'above 0 and up to 5m')
    }
    return store.begin({ id, tenant }, durationMs, { boundTenantId })
  },
})

const stopCapture = operation({
  id: 'stopCapture',
  method: 'POST',
  path: '/endpoints/{id}/capture/stop',
  scope: 'write',
  resource: 'capture',
  confinedBy: 'query',
  summary: 'Stops a capture early and keeps its requests.',
  ...ENDPOINT_PARAMETERS,
  response: captureSchema,
  respond: async (store: CaptureStore, { params: { id }, query: { tenant } }) =>
    (await store.stop({ id, tenant })) ?? createNoCaptureError(id),
})

const deleteCapture = operation({
  id: 'deleteCapture',
  method: 'DELETE',
  path: '/endpoints/{id}/capture',
  scope: 'write',
  resource: 'capture',
  confinedBy: 'query',
  summary: 'Deletes a capture and its requests, even if it is still running.',
  ...ENDPOINT_PARAMETERS,
  response: deleteResultSchema,
  respond: async (store: CaptureStore, { params: { id }, query: { tenant } }) =>
    (await store.delete({ id, tenant })) ?? createNoCaptureError(id),
})

const readCapture = operation({
  id: 'readCapture',
  method: 'GET',
  path: '/endpoints/{id}/capture',
  scope: 'local',
  resource: 'capture',
  confinedBy: 'query',
  summary: "Returns a capture's requests, even while it is running.",
  description:
    'Each node keeps its most recent requests in memory (up to 5,000 requests or 8 MiB) for ' +
    'an hour after the capture ends.',
  params: ENDPOINT_PARAMETERS.params,
  query: {
    ...ENDPOINT_PARAMETERS.query,
    cursor: optional(mayBeEmpty(text('The `next` or `latest` value from an earlier response.'))),
  },
  response: capturedRequestsSchema,
  respond: async (store: CaptureStore, { params: { id }, query: { tenant, cursor } }) =>
    (await store.read({ id, tenant }, cursor)) ?? createNoCaptureError(id),
})

function createNoCaptureError(id: string): ApiError {
  const quotedId = JSON.stringify(id.slice(0, 100))
  return new ApiError('not-found', `endpoint ${quotedId} has no capture`)
}

export const CAPTURE_OPERATIONS = [
  listCaptures,
  startCapture,
  stopCapture,
  deleteCapture,
  readCapture,
] as const
