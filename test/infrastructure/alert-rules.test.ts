import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ALERT_FILES } from '../../scripts/docs/monitoring-files.ts'
import { ALERT_CASES } from '../support/monitoring/alert-cases.ts'
import type { AlertCase } from '../support/monitoring/alert-cases.ts'
import { alertRules, type AlertRule } from '../support/monitoring/alert-rules.ts'
import { whyNoPrometheus } from '../support/monitoring/prometheus.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** The alert rules, evaluated by Prometheus' own tool over series that are made up. */

skipTestsIf(whyNoPrometheus())

const rules = alertRules()

/** promtool creates a database for each case. */
const SLOW = { timeout: 180_000 }

function promtool(...args: readonly string[]): string {
  return execFileSync('promtool', args, { encoding: 'utf8', stdio: 'pipe' })
}

/**
 * Evaluates each rule over the series of its case, for two hours. Returns what promtool says, and
 * throws what differs from `alertsOf`.
 */
function evaluate(
  which: 'fires' | 'silent',
  alertsOf: (rule: AlertRule) => readonly object[],
): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-alerts-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const write = (name: string, content: object): string => {
    writeFileSync(join(folder, name), JSON.stringify(content))
    return join(folder, name)
  }
  // Each rule is in a file of its own: promtool would evaluate all of them for every case.
  const files = rules.map((rule) => {
    const { alert } = rule
    const ruleFile = write(`${alert}.rules.yaml`, { groups: [{ name: alert, rules: [rule] }] })
    const series = Object.entries(caseOf(rule)[which])
    const input = series.map(([name, values]) => ({ series: name, values }))
    const expected = { eval_time: '2h', alertname: alert, exp_alerts: alertsOf(rule) }
    const tests = [{ interval: '1m', input_series: input, alert_rule_test: [expected] }]
    return write(`${alert}.yaml`, { rule_files: [ruleFile], tests })
  })
  return promtool('test', 'rules', ...files)
}

function caseOf({ alert }: AlertRule): AlertCase {
  const found = ALERT_CASES[alert]
  if (found === undefined)
    throw new Error(`${alert} has no case in test/support/monitoring/alert-cases.ts`)
  return found
}

/** What Prometheus makes of a template. */
function rendered(template: string, { labels, value = '' }: AlertCase): string {
  return template
    .replaceAll(/{{ \$labels\.(\w+) }}/g, (_, name: string) => labels[name] ?? '')
    .replaceAll(/{{ \$value[^}]*}}/g, value)
}

test('promtool accepts the alert rules', () => {
  expect(promtool('check', 'rules', ...ALERT_FILES)).not.toContain('FAILED')
})

test('each alert fires on its failure case, with the expected labels and annotations', SLOW, () => {
  const output = evaluate('fires', (rule) => {
    const alertCase = caseOf(rule)
    const annotations = Object.entries(rule.annotations).map(([name, template]) => [
      name,
      rendered(template, alertCase),
    ])
    return [
      {
        exp_labels: { ...alertCase.labels, ...rule.labels },
        exp_annotations: Object.fromEntries(annotations) as Record<string, string>,
      },
    ]
  })
  expect(output.match(/SUCCESS/g)).toHaveLength(rules.length)
})

test('no alert fires on healthy series', SLOW, () => {
  const output = evaluate('silent', () => [])
  expect(output.match(/SUCCESS/g)).toHaveLength(rules.length)
})
