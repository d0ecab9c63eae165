import { isDeepStrictEqual } from 'node:util'
import type { AuditChange, AuditChanges } from '../../base/events/admin-action.ts'
import type { RecordWrite } from '../../state/records/store/write-tracker.ts'
import { displayName } from '../../base/tenants/route-key.ts'
import { truncate } from '#std/truncate.ts'

/** The size limit of one action's changes as JSON. Every node keeps thousands of events. */
const CHANGES_BYTES_MAX = 4_096

/** Length limits for a value. A change that does not fit is retried with the next limit. */
const VALUE_LENGTH_LIMITS = [1_024, 256, 32]

const REDACTED = '[redacted]'

/** Fields that Piko sets itself, and that are noise unless a record kind audits them. */
const BOOKKEEPING_FIELDS = new Set([
  'sinceMs',
  'createdAtMs',
  'incarnation',
  'tenantIncarnation',
  'tenantDeletedAtMs',
])

/** Describes the fields that the writes changed, without secrets and within a size limit. */
export function toAuditChanges(writes: readonly RecordWrite[]): AuditChanges {
  const changes: AuditChange[] = []
  let bytesLeft = CHANGES_BYTES_MAX
  for (const [index, write] of writes.entries()) {
    const candidates = VALUE_LENGTH_LIMITS.flatMap((limit) => toChange(write, limit) ?? [])
    if (candidates.length === 0) continue
    const change = candidates.find((candidate) => countBytes(candidate) <= bytesLeft)
    if (change === undefined) return { changes, changes_omitted: writes.length - index }
    bytesLeft -= countBytes(change)
    changes.push(change)
  }
  return { changes }
}

function countBytes(change: AuditChange): number {
  return Buffer.byteLength(JSON.stringify(change)) + ','.length
}

/** Returns undefined if the write changed nothing. */
function toChange(write: RecordWrite, lengthMax: number): AuditChange | undefined {
  const allowlist = ['expiresAtMs', ...write.auditedFields]
  const [before, after] = [write.before, write.after].map((record) => {
    if (record === undefined) return undefined
    // A join key stores its expiry as `endsAtMs`, because its record is kept a week longer.
    const { endsAtMs = record.expiresAtMs, ...fields } = record.value as { endsAtMs?: number }
    return new Map(flatten({ expiresAtMs: endsAtMs, ...fields }, allowlist))
  })
  if (isDeepStrictEqual(before, after)) return undefined
  const describe = (fields: typeof before): AuditChange['before'] => {
    if (fields === undefined) return null
    const entries = [...fields]
      .filter(([path]) => !isDeepStrictEqual(before?.get(path), after?.get(path)))
      .map(([path, value]): [string, unknown] => [
        toFieldName(path),
        allowlist.includes(path) ? toFieldValue(path, value, lengthMax) : REDACTED,
      ])
    return Object.fromEntries(entries)
  }
  return {
    kind: write.kind,
    key: displayName(write.key),
    before: describe(before),
    after: describe(after),
  }
}

/** Lists fields by dotted path. Descends only into objects that contain an allowlisted path. */
function flatten(parent: object, allowlist: readonly string[], prefix = ''): [string, unknown][] {
  return Object.entries(parent).flatMap(([name, value]: [string, unknown]) => {
    const path = prefix + name
    const isNoise = BOOKKEEPING_FIELDS.has(path) && !allowlist.includes(path)
    if (value === undefined || value === '' || isNoise) return []
    const hasAuditedChild = allowlist.some((field) => field.startsWith(`${path}.`))
    return hasAuditedChild && typeof value === 'object' && value !== null
      ? flatten(value, allowlist, `${path}.`)
      : [[path, value]]
  })
}

/** Converts a stored path to the API's style: `settings.allow` to `allow`, `untilMs` to `until`. */
function toFieldName(path: string): string {
  return path
    .replaceAll(/^settings\.|Ms$/g, '')
    .replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

function toFieldValue(path: string, value: unknown, lengthMax: number): unknown {
  if (/(?:At|since|until)Ms$/.test(path) && typeof value === 'number')
    return new Date(value).toJSON()
  // Stored strings may contain control characters as internal markers.
  if (typeof value === 'string')
    return truncate(displayName(value).replaceAll(/\p{Cc}/gu, ''), lengthMax)
  const text = JSON.stringify(value)
  return text.length <= lengthMax ? value : truncate(text, lengthMax)
}
