import type { AuditChange } from '#server/base/events/admin-action.ts'
import type { EventDocument } from '#server/base/events/event.ts'

/**
 * What each write operation did. `%` stands for the event's subject, and `saved` becomes `created`
 * or `changed` if the event shows which it was.
 */
const ACTIONS: Readonly<Record<string, string>> = {
  exportRecords: 'exported backup data',
  importRecords: 'restored backup data',
  drainNode: 'drained node %',
  undoDrain: 'returned node % to service',
  rebalanceNode: 'rebalanced node %',
  forgetMembers: 'removed unresponsive voters',
  disconnectTunnel: 'disconnected tunnel %',
  startCapture: 'started a capture of %',
  stopCapture: 'stopped the capture of %',
  deleteCapture: 'deleted the capture of %',
  liftBan: 'lifted the ban on %',
  putAccessRule: 'saved rule %',
  updateAccessRule: 'changed rule %',
  deleteAccessRule: 'deleted rule %',
  blockEndpoint: 'blocked endpoint %',
  unblockEndpoint: 'unblocked endpoint %',
  createService: 'created network service %',
  putService: 'saved network service %',
  deleteService: 'deleted network service %',
  openPort: 'opened a TCP port for %',
  closePort: 'closed TCP port %',
  setListenerShare: 'set the weight or priority of listener %',
  clearListenerShare: 'reset the weight and priority of listener %',
  createTenant: 'created tenant %',
  putTenant: 'saved tenant %',
  updateTenant: 'updated tenant %',
  deleteTenant: 'deleted tenant %',
  revokeTokens: 'revoked tokens matching %',
  restoreTokens: 'undid revocation %',
  createJoinKey: 'created join key %',
  deleteJoinKey: 'deleted join key %',
  approveAgent: 'approved agent %',
  rejectAgent: 'rejected a new key pair for agent %',
  changeAgent: 'changed agent %',
  removeAgent: 'removed agent %',
  clearAgent: 'deleted the record of agent %',
  publishRelease: 'published a release signature or rollback statement',
  withdrawRelease: 'withdrew signatures of release %',
  withdrawRollback: 'withdrew the rollback statements of release %',
  setRollout: 'set the rollout of group %',
  pauseRollout: 'paused the rollout of group %',
  resumeRollout: 'resumed the rollout of group %',
  retryRollout: 'retried the rollout of group %',
  deleteRollout: 'deleted the rollout of group %',
  renewCertificate: 'ordered a new certificate for %',
  revokeCertificate: 'revoked the certificate of %',
  replaceAcmeAccount: 'replaced the ACME account',
}

/** The event types that record a change by an operator. */
export const CHANGE_TYPES = ['admin.action', 'config.reloaded', 'config.rejected'] as const

/** Names who made a change: the caller, or the node that read its configuration. */
export function describeActor({ type, subject, data }: EventDocument): string {
  if (type !== 'admin.action') return `Node ${subject}`
  return data['caller'] === 'local' ? 'Local user' : String(data['caller'])
}

/** Describes a change without its actor, as in `created rule payroll`. */
export function describeChange(event: EventDocument): string {
  const { type, subject, data } = event
  if (type === 'config.reloaded') return 'reloaded its configuration'
  if (type === 'config.rejected') return 'rejected a configuration change'
  const fields = data as Readonly<Record<string, string | undefined>>
  const { operation = '', target_tenant: tenant, outcome } = fields
  const name =
    fields['revoked_jti'] ??
    fields['revoked_sub'] ??
    (subject === operation ? (fields['target_id'] ?? fields['endpoint_id'] ?? '') : subject)
  const [change] = getRecordChanges(event)
  const verb = change === undefined ? 'saved' : change.before === null ? 'created' : 'changed'
  // A newer node may report an operation that this version does not know.
  const action = (ACTIONS[operation] ?? `called ${operation} %`)
    .replace(/^saved/, verb)
    .replace('%', () => name)
    .trim()
  const scope = tenant === undefined ? '' : ` in tenant ${tenant}`
  return `${action}${scope}${outcome === 'refused' ? ' (partly failed)' : ''}`
}

export function getRecordChanges({ data }: EventDocument): readonly AuditChange[] {
  return (data['changes'] ?? []) as readonly AuditChange[]
}
