import type { UpdateFailure, UpdateStatus } from '#core/protocol/updates.ts'
import type { MissingNode } from '../cluster/rpc/gather.ts'

/** Devices choose their own groups, versions and keys, so the summary limits the combinations. */
export const COHORTS_MAX = 1_000

export interface ReportedDevice {
  readonly name: string
  readonly tenantId: string
  readonly isEnrolled: boolean
  /** Undefined while the device is online. */
  readonly offlineForMs: number | undefined
  readonly update: UpdateStatus
}

/** The devices with automatic updates that agree in group, version, keys and failed offer. */
export interface UpdateCohort {
  readonly group: string
  /** The version that the devices run, or ran when they were last seen. */
  readonly version: string
  /** The fingerprints of the pinned keys, sorted. */
  readonly keys: readonly string[]
  /** The offer that failed on these devices. */
  readonly failed: Pick<UpdateFailure, 'version' | 'attempt'> | undefined
  readonly online: number
  readonly offline: number
  readonly devices: readonly ReportedDevice[]
}

export interface FailedDevice {
  readonly name: string
  readonly tenantId: string
  readonly group: string
  /** The version that the device still runs. */
  readonly version: string
  readonly failure: UpdateFailure
}

/** Covers all tenants. An offline device counts for as long as the agent directory lists it. */
export interface UpdateSummary {
  /** The COHORTS_MAX largest cohorts, largest first. */
  readonly cohorts: readonly UpdateCohort[]
  /** The groups that have more cohorts than `cohorts` shows. */
  readonly truncatedGroups: ReadonlySet<string>
  readonly missingNodes: readonly MissingNode[]
}

/** What the cluster's devices report about their updates. It is not verified. */
export interface UpdateReports {
  /** Fetches the latest changes from all nodes, and summarizes one group or all. Never rejects. */
  summarize(group?: string): Promise<UpdateSummary>
  /**
   * Calls `listener` when a device reports a new failure. Only the coordinator calls it, so the
   * listener can emit an event without further deduplication.
   */
  onFailure(listener: (device: FailedDevice) => void): void
}
