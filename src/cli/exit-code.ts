import { ConfigError } from '../config/diagnostics/diagnostic.ts'
import { UsageError } from './usage.ts'

/** The exit codes of `piko`. Only this file maps errors to exit codes. */
export const ExitCode = {
  ok: 0,
  /** An error occurred while the command ran. */
  failure: 1,
  /** The command line or the configuration is invalid: a retry cannot succeed. */
  usage: 2,
} as const

export function exitCodeOf(error: unknown): number {
  if (error instanceof ConfigError || error instanceof UsageError) return ExitCode.usage
  return ExitCode.failure
}
