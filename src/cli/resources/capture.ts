import { duration } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import type {
  CaptureDocument,
  CapturedRequestDocument,
} from '#server/features/inspector/capture-operations.ts'
import { formatDuration } from '#std/duration.ts'
import { listCommand, writeCommand } from '../api/api-command.ts'
import type { Collection } from '../api/api-session.ts'
import { filter, IN_TENANT, tenantFlag } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { warnIfUnknownEndpoint } from './endpoint.ts'

const CAPTURES: Collection<CaptureDocument> = {
  command: 'capture list',
  route: 'GET /captures',
  key: 'captures',
  id: 'endpoint_id',
  columns: {
    ENDPOINT: 'endpoint_id',
    TENANT: 'tenant_id',
    RUNNING: ({ running }) => (running ? 'yes' : 'no'),
    SINCE: 'since',
    UNTIL: 'until',
  },
  optional: ['SINCE'],
}

const REQUESTS: Collection<CapturedRequestDocument> = {
  command: 'capture get',
  route: 'GET /endpoints/{id}/capture',
  key: 'requests',
  id: 'request_id',
  columns: {
    TIME: 'time',
    NODE: 'node_id',
    CLIENT: 'client',
    REQUEST: (request) => `${request.method} ${request.path}`,
    STATUS: 'status',
    MS: 'duration_ms',
    REASON: 'reason',
  },
  optional: ['MS', 'CLIENT', 'NODE'],
}

const ONE_CAPTURE = { arguments: '<endpoint>', examples: ['orders'], of: CAPTURES, ...IN_TENANT }

export const COMMANDS: readonly Command[] = [
  listCommand(CAPTURES, {
    summary: 'List running and recent captures',
  }),
  listCommand(REQUESTS, {
    ...ONE_CAPTURE,
    summary: 'Show the requests recorded by a capture',
    description: 'JSON and YAML also include the headers, and any recorded bodies.',
    flags: section({ tenant: filter('Tenant of the endpoint.') }),
  }),
  writeCommand({
    ...ONE_CAPTURE,
    name: 'capture start',
    summary: 'Temporarily record all requests to an endpoint',
    description:
      'All nodes record the paths and headers of the requests. They redact what looks like a ' +
      'credential, but keep signatures and all other values. If admin.inspector.bodies is set, ' +
      'they also record the start of each body, unredacted. View the requests with ' +
      '"piko capture get". They are kept for an hour after the capture ends.',
    examples: ['orders --for 5m'],
    flags: section({
      forMs: duration({ default: '1m', max: '5m', help: 'How long to record.' }),
      tenant: tenantFlag,
    }),
    route: 'POST /endpoints/{id}/capture',
    body: ({ forMs }) => ({ for: formatDuration(forMs) }),
    done: 'capture of %s started',
    after: warnIfUnknownEndpoint,
  }),
  writeCommand({
    ...ONE_CAPTURE,
    name: 'capture stop',
    summary: 'Stop a capture early',
    description: 'The recorded requests are kept for an hour.',
    route: 'POST /endpoints/{id}/capture/stop',
    done: 'capture of %s stopped',
  }),
  writeCommand({
    ...ONE_CAPTURE,
    name: 'capture delete',
    summary: 'Delete a capture and its recorded requests',
    description: 'A running capture is stopped first.',
    route: 'DELETE /endpoints/{id}/capture',
    done: 'capture of %s deleted',
  }),
]
