import type { UpdateFailure } from '#core/protocol/updates.ts'
import type { MissingNode } from '../cluster/rpc/gather.ts'

/** Devices choose their own groups, versions and keys, so the summary limits the combinations. */
export const COHORTS_MAX = 1_000
export const LISTED_FAILURES_MAX = 100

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
  /** The bucket of each device, online or offline (see `isSelected`). */
  readonly buckets: readonly number[]
}

export interface FailedDevice {
  readonly name: string
  readonly tenantId: string
  readonly isEnrolled: boolean
  readonly isOnline: boolean
  readonly group: string
  /** The version that the device still runs. */
  readonly version: string
  readonly failure: UpdateFailure
}

/** Covers all tenants. An offline device counts for as long as the agent directory lists it. */
export interface UpdateSummary {
  /** The COHORTS_MAX largest cohorts, largest first. */
  readonly cohorts: readonly UpdateCohort[]
  /** The first LISTED_FAILURES_MAX failed devices by name. */
  readonly failures: readonly FailedDevice[]
  readonly failureCount: number
  readonly missingNodes: readonly MissingNode[]
}

/** What the cluster's devices report about their updates. It is bounded, but not verified. */
export interface UpdateReports {
  /** Fetches the latest changes from all nodes, and summarizes one group or all. Never rejects. */
  summarize(group?: string): Promise<UpdateSummary>
  /**
   * Calls `listener` when a device reports a new failure. Only the coordinator calls it, so the
   * listener can emit an event without further deduplication.
   */
  onFailure(listener: (device: FailedDevice) => void): void
}
