import { expect, test } from 'vitest'
import { EventBus } from '../../base/events/event-bus.ts'
import { audit } from './audit.ts'
import { ApiError } from './api-error.ts'

function run(action) {
  const [lines, emitted, events] = [[], [], new EventBus('n1')]
  events.subscribe(({ data }) => emitted.push(data))
  const logger = { info: (_message, fields) => lines.push(fields) }
  const defaults = { operation: { id: 'put' }, pathParams: [], identity: {}, writes: [] }
  audit({ logger, events }, { ...defaults, ...action })
  return { lines, emitted }
}

test('a dry run is logged as such, and emits no event', () => {
  expect(run({ input: { query: { dry_run: true } } })).toMatchObject({
    lines: [{ outcome: 'dry-run' }],
    emitted: [],
  })
})

test('a failed call that wrote a record emits an event, with values redacted by default', () => {
  const writes = [{ kind: 'new', key: 'k', auditedFields: [], after: { value: { a: { b: 1 } } } }]
  expect(run({ writes, error: new ApiError('not-saved', 'not saved') }).emitted).toMatchObject([
    { status: 503, changes: [{ before: null, after: { a: '[redacted]' } }] },
  ])
})
