import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { ALERT_FILES } from '../../../scripts/docs/monitoring-files.ts'

/** An alert as Prometheus reads it. */
export interface AlertRule {
  readonly alert: string
  readonly expr: string
  readonly for: string
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
}

/** The alerts of all files. */
export function alertRules(): AlertRule[] {
  return ALERT_FILES.flatMap((path) => {
    const { groups } = parse(readFileSync(path, 'utf8')) as {
      readonly groups: readonly { readonly rules: readonly AlertRule[] }[]
    }
    return groups.flatMap(({ rules }) => rules)
  })
}
