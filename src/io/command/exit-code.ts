import { ConfigError } from '../config/diagnostics/diagnostic.ts'
import { UsageError } from './usage.ts'

/** The exit codes of `piko`. This is the only file that maps errors to exit codes. */
export const ExitCode = {
  ok: 0,
  /** The command failed at run time. */
  failure: 1,
  /** The command line or configuration is invalid, so retrying will not help. */
  usage: 2,
} as const

export function toExitCode(error: unknown): number {
  if (error instanceof ConfigError || error instanceof UsageError) return ExitCode.usage
  return ExitCode.failure
}
