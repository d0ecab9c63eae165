import { compareVersions } from '#io/release/version-order.ts'
import { compareNaturally } from '#std/natural-order.ts'
import {
  COHORTS_MAX,
  type FailedDevice,
  type ReportedDevice,
  type UpdateCohort,
  type UpdateSummary,
} from '../../update-reports.ts'
import type { AgentVersionsDocument } from './agent-operations.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import type { DeviceReport } from './device-reports.ts'
import { type LastSeen, splitAgentDirectoryId } from './last-seen.ts'

type Mutable<Value> = { -readonly [Key in keyof Value]: Value[Key] }
type VersionCount = AgentVersionsDocument['versions'][number]

/** Summarizes the devices with automatic updates, in one group or in all. */
export async function summarizeUpdates(
  agents: AgentTable,
  onlyGroup?: string,
): Promise<Omit<UpdateSummary, 'missingNodes'>> {
  const cohorts = new Map<string, Mutable<UpdateCohort> & { devices: ReportedDevice[] }>()
  const nowMs = Date.now()
  await visitDevices(agents, (row, { version, update, atMs }) => {
    if (update === undefined || (onlyGroup !== undefined && update.group !== onlyGroup)) return
    const { group, keys, failure } = update
    const failed = failure && { version: failure.version, attempt: failure.attempt }
    const id = [group, version, failed?.version, failed?.attempt, ...keys].join('\n')
    const cohort = cohorts.get(id) ?? {
      group,
      version,
      keys,
      failed,
      online: 0,
      offline: 0,
      devices: [] as ReportedDevice[],
    }
    cohorts.set(id, cohort)
    const isOnline = row.presences.length > 0
    cohort[isOnline ? 'online' : 'offline'] += 1
    const { name, tenantId, isEnrolled } = splitAgentDirectoryId(row.id)
    const offlineForMs = isOnline ? undefined : nowMs - atMs
    cohort.devices.push({ name, tenantId, isEnrolled, offlineForMs, update })
  })
  const largest = new Set(takeLargest(cohorts.values()))
  const omitted = [...cohorts.values()].filter((cohort) => !largest.has(cohort))
  return { cohorts: [...largest], truncatedGroups: new Set(omitted.map(({ group }) => group)) }
}

/** Counts devices by version and update group, including those without automatic updates. */
export async function countVersions(
  agents: AgentTable,
  tenant?: string,
): Promise<Omit<AgentVersionsDocument, 'missing_nodes'>> {
  const counts = new Map<string, Mutable<VersionCount>>()
  let total = 0
  await visitDevices(agents, (row, { version, update }) => {
    if (tenant !== undefined && row.tenantId !== tenant) return
    const group = update?.group ?? ''
    const id = `${group}\n${version}`
    const count = counts.get(id) ?? { version, group, online: 0, offline: 0, failed: 0 }
    counts.set(id, count)
    count[row.presences.length > 0 ? 'online' : 'offline'] += 1
    if (update?.failure !== undefined) count.failed += 1
    total += 1
  })
  const versions = takeLargest(counts.values()).sort(
    (a, b) => compareVersions(b.version, a.version) || compareNaturally(a.group, b.group),
  )
  return { versions, total }
}

export function toFailedDevice(
  { id }: AgentRow,
  { version, update }: DeviceReport,
): FailedDevice | undefined {
  const { group, failure } = update
  const { name, tenantId } = splitAgentDirectoryId(id)
  return failure && { name, tenantId, group, version, failure }
}

/** Visits the devices that have connected before and still may, whether online or not. */
async function visitDevices(
  agents: AgentTable,
  visit: (row: AgentRow, lastSeen: LastSeen) => void,
): Promise<void> {
  for await (const batch of agents.scanBatches()) {
    for (const row of batch) {
      const { lastSeen } = row
      if (lastSeen === undefined || !row.mayConnect) continue
      const { reports } = row
      if (reports.length === 0) visit(row, lastSeen)
      for (const report of reports) visit(row, { ...lastSeen, ...report })
    }
  }
}

function takeLargest<Count extends Pick<UpdateCohort, 'online' | 'offline'>>(
  counts: Iterable<Count>,
): Count[] {
  return [...counts]
    .sort((a, b) => b.online + b.offline - a.online - a.offline)
    .slice(0, COHORTS_MAX)
}
