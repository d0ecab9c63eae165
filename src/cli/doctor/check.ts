import { describeError } from '../../std/errors.ts'

/** The result of one check. */
export interface Check {
  /** One word: `dns`, `token`. */
  readonly check: string
  /** A check is skipped when it depends on an earlier one that failed. */
  readonly status: 'ok' | 'warning' | 'error' | 'skipped'
  readonly detail: string
  /** The operator's remedy for a failure. */
  readonly advice?: string
}

/** Whether a check has failed; warnings are no failures. */
export function hasErrors(checks: readonly Check[]): boolean {
  return checks.some(({ status }) => status === 'error')
}

/** A check has failed; the message is the detail. */
export class CheckError extends Error {
  override readonly name = 'CheckError'
  readonly advice: string | undefined

  constructor(detail: string, advice?: string) {
    super(detail)
    this.advice = advice
  }
}

/**
 * Runs checks that depend on each other: after a failure the later ones are skipped. A check
 * returns its detail, or throws.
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
