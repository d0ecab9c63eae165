import type { Identity } from '#io/auth/gates/port-gate.ts'
import type { Logger } from '#io/log/logger.ts'
import type { EventBus } from '../../base/events/event-bus.ts'
import type { RecordWrite } from '../../state/records/store/write-tracker.ts'
import type { RouteMatch } from './api-routes.ts'
import { toAuditChanges } from './audit-changes.ts'
import type { ApiError } from './api-error.ts'
import type { ApiRequest } from './operation.ts'
import { displayName } from '../../base/tenants/route-key.ts'
import { truncate } from '#std/truncate.ts'

const EVENT_FIELD_LENGTH_MAX = 256

type AuditFields = Readonly<Record<string, string>>

/** A finished call of an operation with the `write` scope. */
interface AdminAction extends RouteMatch {
  readonly identity: Identity
  readonly clientIp: string
  /** Undefined if the call was rejected before its input had been validated. */
  readonly input: ApiRequest | undefined
  readonly error: ApiError | undefined
  readonly writes: readonly RecordWrite[]
}

/**
 * Logs an admin action, and emits an `admin.action` event if the action took effect. The event
 * never belongs to a tenant, because it identifies an operator and may span several tenants.
 */
export function audit(
  { logger, events }: { readonly logger: Logger; readonly events: EventBus },
  { operation, pathParams, identity, clientIp, input, error, writes }: AdminAction,
): void {
  const params = Object.fromEntries(pathParams)
  const isDryRun = input?.query['dry_run'] === true
  const fields = {
    operation: operation.id,
    ...toTargetFields({ ...params, ...input?.query }),
    ...(input && operation.auditFields?.(input.body)),
    ...toCallerFields(identity),
    'client-ip': clientIp,
    outcome: error === undefined ? (isDryRun ? 'dry-run' : 'done') : 'refused',
    ...(error && { status: error.status, reason: error.message }),
  }
  const diff = toAuditChanges(writes)
  logger.info('admin action', {
    ...fields,
    ...(diff.changes.length > 0 && { changes: diff.changes }),
    ...(diff.changes_omitted !== undefined && { 'changes-omitted': diff.changes_omitted }),
  })
  if (fields.outcome !== 'done' && writes.length === 0) return
  const eventFields = Object.entries(fields).map(([name, value]): [string, unknown] => [
    name.replaceAll('-', '_'),
    typeof value === 'string' ? truncate(value, EVENT_FIELD_LENGTH_MAX) : value,
  ])
  const subject = Object.values(params)[0] ?? findOnlyKey(writes) ?? operation.id
  events.emit({
    type: 'admin.action',
    subject: truncate(displayName(subject), EVENT_FIELD_LENGTH_MAX),
    data: { ...Object.fromEntries(eventFields), ...diff },
  })
}

/** Returns the key of the written record if there is just one, apart from internal records. */
function findOnlyKey(writes: readonly RecordWrite[]): string | undefined {
  const candidates =
    writes.length > 1 ? writes.filter(({ auditedFields }) => auditedFields.length > 0) : writes
  return candidates.length === 1 ? candidates[0]?.key : undefined
}

/** Converts an operation's parameters to `target-*` audit log fields. */
function toTargetFields(values: Readonly<Record<string, unknown>>): AuditFields {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined && value !== '')
  return Object.fromEntries(entries.map(([name, value]) => [`target-${name}`, String(value)]))
}

/** Returns the audit log fields that identify the caller. */
function toCallerFields({ grant, tenantId }: Identity): AuditFields {
  if (grant === undefined) return { caller: 'local' }
  const { subject, tokenId } = grant
  return {
    caller: subject ?? 'token without sub',
    ...(tokenId !== undefined && { 'token-id': tokenId }),
    ...(tenantId !== '' && { 'tenant-id': tenantId }),
  }
}
