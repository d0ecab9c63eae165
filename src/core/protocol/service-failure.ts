export const SERVICE_FAILURES = ['service_unreachable', 'service_failed', 'timeout'] as const

export interface ServiceFailure {
  readonly cause: (typeof SERVICE_FAILURES)[number]
  /** A human-readable reason, such as `dial tcp 127.0.0.1:3000: connection refused`. */
  readonly reason: string
}

/** The value of `x-piko-failure`. With `refused`, the reason is the `error` of an agent's 4xx. */
export type ReportedFailure =
  | ServiceFailure
  | { readonly cause: 'refused'; readonly reason: string }

const REPORTED_CAUSES = [...SERVICE_FAILURES, 'refused'] as const

const REASON_CHARACTERS_MAX = 255
const NOT_PRINTABLE = /[^ -~]/g

/** Makes a reason safe for a header value: printable ASCII of limited length. */
export function sanitizeReason(text: string): string {
  return text.replace(NOT_PRINTABLE, '?').slice(0, REASON_CHARACTERS_MAX).trim()
}

export function serializeFailure({ cause, reason }: ReportedFailure): string {
  return `${cause}; ${sanitizeReason(reason)}`
}

/** Parses `x-piko-failure`. Returns undefined if it is missing or malformed. */
export function parseFailure(header: string | undefined): ReportedFailure | undefined {
  const [, causeName, reason = ''] = /^(\w+); (.*)$/.exec(header ?? '') ?? []
  const cause = REPORTED_CAUSES.find((candidate) => candidate === causeName)
  return cause === undefined ? undefined : { cause, reason: sanitizeReason(reason) }
}
