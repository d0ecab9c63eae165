import { sanitizeUpdateStatus } from '#core/protocol/update-status.ts'
import type { UpdateStatus } from '#core/protocol/updates.ts'
import { shapeValidator } from '#std/shape.ts'
import { takeUpToByteLimit } from './last-seen.ts'

/** What one machine with automatic updates runs and reports. Several machines can share a name. */
export interface DeviceReport {
  readonly version: string
  readonly update: UpdateStatus
}

const REPORTS_BYTES_MAX = 64 * 1024

const reportShape = shapeValidator({ version: 'text', update: 'object' })

/**
 * Keeps one of each report. Nothing identifies the machine of a token agent, so machines with the
 * same report count as one.
 */
export function dedupeReports(reports: readonly DeviceReport[]): readonly DeviceReport[] {
  if (reports.length < 2) return reports
  const entries = reports.map(
    (report) => [JSON.stringify([report.version, report.update]), report] as const,
  )
  return [...new Map(entries).values()]
}

/** Truncates a list for the change feed. Each outcome comes first once, so that none is hidden. */
export function limitReports(reports: readonly DeviceReport[]): DeviceReport[] {
  const byOutcome = new Map<string, DeviceReport>()
  for (const report of reports) {
    const { group, build, failure } = report.update
    byOutcome.set([report.version, group, build?.sha256, failure?.version].join('\n'), report)
  }
  return takeUpToByteLimit(new Set([...byOutcome.values(), ...reports]), REPORTS_BYTES_MAX)
}

export function parseReport(json: unknown): DeviceReport | undefined {
  const report = reportShape(json)
  const update = sanitizeUpdateStatus(report?.update)
  return report && update && { version: report.version, update }
}
