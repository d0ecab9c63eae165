import { FAILURE_MESSAGE_CHARACTERS_MAX, type UpdateFailure } from '#core/protocol/updates.ts'
import { CodedError, describeError, errorCode } from '#std/errors.ts'
import { escapeControls } from '#std/terminal-text.ts'
import { truncate } from '#std/truncate.ts'

/** Automatic updates skip an offer that has used this many tries. */
export const TRIES_MAX = 3

/** How many tries a failure uses: all if the build is to blame, one if it may be, or none. */
export const TRIES_BY_REASON = {
  crashed: TRIES_MAX,
  incompatible: TRIES_MAX,
  'not-connected': TRIES_MAX,
  'self-check': TRIES_MAX,
  'taken-back': TRIES_MAX,
  checksum: 1,
  interrupted: 1,
  signature: 0,
  expired: 0,
  platform: 0,
  download: 0,
  config: 0,
  'disk-full': 0,
  /** The previous version failed in the same way. */
  inconclusive: 0,
  install: 0,
} as const

type Reason = keyof typeof TRIES_BY_REASON

/** A failure that restarted the agent always uses a try, so that restarts are limited. */
export function countUsedTries(reason: Reason, hasRestarted: boolean): number {
  return Math.max(TRIES_BY_REASON[reason], hasRestarted ? 1 : 0)
}

export class UpgradeError extends CodedError<Reason> {}

export function classifyFailure(error: unknown): Reason {
  const code = errorCode(error) ?? ''
  if (code === 'ENOSPC' || code === 'EDQUOT') return 'disk-full'
  return Object.hasOwn(TRIES_BY_REASON, code) ? (code as Reason) : 'install'
}

export function describeFailure(error: unknown): Pick<UpdateFailure, 'reason' | 'message'> {
  const line = escapeControls(describeError(error).replaceAll(/\s+/g, ' '))
  return {
    reason: classifyFailure(error),
    message: truncate(line, FAILURE_MESSAGE_CHARACTERS_MAX - 1),
  }
}
