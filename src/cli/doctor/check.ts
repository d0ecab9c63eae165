import { wrapText } from '#io/config/describe/wrap.ts'
import { describeError } from '#std/errors.ts'

/** The result of one check. */
export interface Check {
  /** The one-word name of the check, e.g. `dns` or `token`. */
  readonly check: string
  /** The outcome. A check is `skipped` if an earlier check that it depends on failed. */
  readonly status: 'ok' | 'warning' | 'error' | 'skipped'
  readonly detail: string
  /** The suggested fix for a failure. */
  readonly advice?: string
}

/** Whether any check failed. Warnings do not count. */
export function hasErrors(checks: readonly Check[]): boolean {
  return checks.some(({ status }) => status === 'error')
}

/** Thrown by a failed check. The message becomes the check's detail. */
export class CheckError extends Error {
  override readonly name = 'CheckError'
  readonly advice: string | undefined

  constructor(detail: string, advice?: string) {
    super(detail)
    this.advice = advice
  }
}

/**
 * Runs a sequence of dependent checks, skipping the rest after a failure. Each check returns its
 * detail or throws.
 */
export class CheckList {
  readonly checks: Check[] = []

  async run(check: string, action: () => string | Promise<string>): Promise<void> {
    if (hasErrors(this.checks)) {
      this.checks.push({ check, status: 'skipped', detail: '' })
      return
    }
    try {
      this.checks.push({ check, status: 'ok', detail: await action() })
    } catch (error) {
      const advice = error instanceof CheckError ? error.advice : undefined
      const detail = describeError(error)
      this.checks.push({ check, status: 'error', detail, ...(advice !== undefined && { advice }) })
    }
  }
}

/**
 * Formats the results for a terminal, with the suggested fix below each failure:
 *
 *     ok       tcp        connected to localhost:8001
 *     error    token      401: missing authorization
 *                         → set connect.token or connect.token_file
 */
export function formatCheckReport(checks: readonly Check[], columns?: number): string {
  const width = Math.max(...checks.map(({ check }) => check.length))
  const lines = checks.flatMap(({ check, status, detail, advice }) => {
    const prefix = `${status.padEnd(7)}  ${check.padEnd(width)}  `
    const indent = ' '.repeat(prefix.length)
    return [
      ...wrapText(prefix, detail, columns),
      ...(advice === undefined ? [] : wrapText(`${indent}→ `, advice, columns)),
    ].map((line) => line.trimEnd())
  })
  return `${[...lines, '', formatSummary(checks)].join('\n')}\n`
}

function formatSummary(checks: readonly Check[]): string {
  const count = (expected: Check['status']) =>
    checks.filter(({ status }) => status === expected).length
  const [errorCount, warningCount] = [count('error'), count('warning')]
  if (errorCount + warningCount === 0) return 'No problems found.'
  return `Errors: ${errorCount}, warnings: ${warningCount}.`
}

export function formatCheckJson(checks: readonly Check[]): string {
  return `${JSON.stringify({ ok: !hasErrors(checks), checks }, undefined, 2)}\n`
}
