import { tenantCutoffKey } from '#io/auth/tokens/revoked-tokens.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { shapeValidator } from '#std/shape.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import { chooseCutoff, gatherPostdating, REVOCATION } from '../../admin/api/token-cutoffs.ts'
import { coversPattern } from '../../ingress/balancing/endpoint-pattern.ts'
import type { WriteResult } from '../../state/records/record-backend.ts'
import { defineRecordKind, recordHandler } from '../../state/records/record-kind.ts'
import { displayName } from '../../base/tenants/route-key.ts'
import type { NodeServices } from '../feature.ts'
import { findTenantMappings } from './tenant-mappings.ts'

/**
 * The latest deletion of a tenant, keyed by ID. It is permanent, because tokens need not expire.
 *
 * - `atMs` is the cutoff for the tokens that the ports' keys signed.
 * - `tombstone` is the version of the `tenant` record's tombstone that this record covers.
 * - `fileRules` has the fingerprints of the config file's access rules for the tenant.
 */
const TENANT_DELETION = defineRecordKind({
  name: 'tenant-deletion',
  auditedFields: ['atMs'],
  parse: shapeValidator({ atMs: 'integer', tombstone: 'integer', fileRules: 'list' }),
  budget: 250_000,
  revokesAccess: true,
  isIrreversible: () => true,
})

/**
 * When a deleted tenant's ID was last given to a new tenant. It is a separate record, so that a
 * creation can never overwrite a later cutoff.
 */
const TENANT_REUSE = defineRecordKind({
  name: 'tenant-reuse',
  auditedFields: ['atMs'],
  parse: shapeValidator({ atMs: 'integer' }),
  budget: TENANT_DELETION.budget,
  isIrreversible: () => true,
})

/** The resolution of a token's `iat` claim. */
const ISSUE_TIME_STEP_MS = 1_000
const LISTED_NAMES_MAX = 10

interface CutoffExtension {
  readonly result?: WriteResult
  readonly warnings: readonly string[]
}

/** Stores the deletions of tenants, so that a new tenant with the same ID inherits nothing. */
export class TenantDeletions {
  readonly recordHandlers = [
    recordHandler(TENANT_DELETION, (id, record) => {
      if (record === undefined) return
      this.node.accessRules.markInheritedFileRules(id, record.value.fileRules.map(String))
      this.node.tenants.deleted.setDeletedAtMs(id, record.value.atMs)
    }),
    recordHandler(TENANT_REUSE, (id, record) => {
      this.node.tenants.deleted.setReusedAtMs(id, record?.value.atMs ?? 0)
    }),
  ]
  private readonly node: NodeServices

  constructor(node: NodeServices) {
    this.node = node
  }

  /**
   * Stores the cutoff for the deletion that left this tombstone. Resolves with undefined if there
   * is no tombstone, or its cutoff is already stored.
   */
  async storeCutoff(id: string, tombstone = 0): Promise<WriteResult | undefined> {
    const { records, accessRules, tenants } = this.node
    if (tombstone <= (records.get(TENANT_DELETION, id)?.value.tombstone ?? 0)) return undefined
    const { latestMs } = await records.getClusterTime()
    const atMs = Math.max(latestMs, tenants.deleted.getDeletedAtMs(id) + 1)
    const fileRules = accessRules.fingerprintFileRules(id)
    return records.put(TENANT_DELETION, id, { atMs, tombstone, fileRules })
  }

  /**
   * Moves a deleted tenant's cutoff to `issuedBeforeMs`, or else past its postdated tokens. It is
   * stored as a revocation, so that an operator can undo it. `result` is set if it was stored.
   */
  async extendCutoff(id: string, issuedBeforeMs = 0): Promise<CutoffExtension> {
    const { records, tenants, authentication } = this.node
    if (tenants.deleted.getDeletedAtMs(id) === 0) return { warnings: [] }
    const key = tenantCutoffKey(id)
    const postdating = await gatherPostdating(this.node, key)
    const minimumMs = authentication.revokedTokens.getTenantCutoffMs(id)
    const { cutoffMs, warning } = chooseCutoff(postdating, { id: key, minimumMs, issuedBeforeMs })
    const warnings = warning === undefined ? [] : [warning]
    if (issuedBeforeMs === 0 && cutoffMs === minimumMs) return { warnings }
    return { result: await records.put(REVOCATION, key, { sinceMs: cutoffMs }), warnings }
  }

  /**
   * Prepares an ID for a new tenant, and resolves with the warnings for its creation. There are
   * none unless an earlier tenant had the ID.
   */
  async prepareCreation(id: string, tombstone: number | undefined): Promise<string[]> {
    const { records, tenants } = this.node
    // The cutoff is missing after a deletion that was interrupted, or made by an older release.
    await this.storeCutoff(id, tombstone)
    const deletedAtMs = tenants.deleted.getDeletedAtMs(id)
    if (deletedAtMs === 0) return []
    const { warnings } = await this.extendCutoff(id)
    // Within the second of the deletion, new tokens would have the same `iat` as the old ones.
    const validFromMs = nextIssueTimeMs(deletedAtMs)
    const waitMs = Math.min(validFromMs - Date.now(), ISSUE_TIME_STEP_MS)
    // Timers can fire a millisecond early.
    if (waitMs > 0) await SYSTEM_TIMERS.wait(waitMs + 1)
    if (tenants.deleted.getReusedAtMs(id) <= deletedAtMs) {
      const { earliestMs } = await records.getClusterTime()
      await records.put(TENANT_REUSE, id, { atMs: Math.max(earliestMs, validFromMs) })
    }
    return [...this.describeLeftovers(id), ...warnings]
  }

  /** Warns about the issuer mappings that would let the former customer back in. */
  describeRemainingAccess(id: string): string[] {
    return listNames(
      `these issuer mappings still grant the tenant ID ${JSON.stringify(id)}, so change them ` +
        'and restart the nodes, or remove the former customer at the issuer',
      findTenantMappings(this.node.config, id),
    )
  }

  private describeLeftovers(id: string): string[] {
    const { accessRules, records, authentication } = this.node
    const validFromMs = nextIssueTimeMs(authentication.revokedTokens.getTenantCutoffMs(id))
    const rules = accessRules.explicitRules.filter(
      ({ tenant }) => tenant !== '' && coversPattern(tenant, id),
    )
    const numberRules = (isInherited: boolean): string[] =>
      rules
        .filter(({ invalid }) => (invalid?.isInherited === true) === isInherited)
        .map((rule) => String(accessRules.all.indexOf(rule) + 1))
    const remainingRecords = records
      .listRemainingRecords(id)
      .map(({ kind, key }) => `${kind} ${displayName(key)}`)
    return [
      `a deleted tenant had the ID ${JSON.stringify(id)}, so tokens that your keys sign for it ` +
        `need an "iat" of ${formatTimestamp(validFromMs)} or later`,
      ...listNames(
        'its access rules admit nobody until you rewrite them (see "piko rule list")',
        numberRules(true),
      ),
      ...listNames('these access rules also apply to the new tenant', numberRules(false)),
      ...listNames('these blocks and revocations still apply', remainingRecords),
      ...this.describeRemainingAccess(id),
    ]
  }
}

/** Returns the first whole second after a cutoff. */
function nextIssueTimeMs(cutoffMs: number): number {
  return cutoffMs - (cutoffMs % ISSUE_TIME_STEP_MS) + ISSUE_TIME_STEP_MS
}

/** Returns a warning that lists the names, or no warning if there are none. */
function listNames(text: string, names: readonly string[]): string[] {
  if (names.length === 0) return []
  const omittedCount = names.length - LISTED_NAMES_MAX
  const suffix = omittedCount > 0 ? ` and ${omittedCount} more` : ''
  return [`${text}: ${names.slice(0, LISTED_NAMES_MAX).join(', ')}${suffix}`]
}
