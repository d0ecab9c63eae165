import { isStringArray, shapeValidator } from '#std/shape.ts'
import {
  BUCKET_COUNT,
  FAILURE_MESSAGE_CHARACTERS_MAX,
  parseBuild,
  UPDATE_GROUP_PATTERN,
  type UpdateFailure,
  type UpdateStatus,
} from './updates.ts'

/**
 * How an agent with automatic updates reports its UpdateStatus on each tunnel:
 *
 *     listener   x-piko-update-status: <report>         in the handshake
 *     listener   a new stream: "Status <report>", FIN   after a change, if the node has the
 *     node       FIN                                    `update-status` feature
 *
 * A report is JSON in base64url, with `null` for no status. Only a listener that sent the header
 * may open status streams: one at a time, at least STATUS_INTERVAL_MIN_MS apart.
 */
export const STATUS_PREFIX = 'Status '
export const STATUS_INTERVAL_MIN_MS = 200
export const REPORTED_KEYS_MAX = 16

const WORD_CHARACTERS_MAX = 64
const FINGERPRINT = /^[\da-f]{16}$/
/** Characters that could move a terminal's cursor, or reorder or hide text. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]+/gu

const statusShape = shapeValidator({
  group: 'text',
  bucket: 'integer',
  keys: 'list',
  failure: 'object?',
  build: 'object?',
  previous: 'object?',
  on_probation: 'boolean?',
  check_error: 'text?',
  failed_checks: 'integer?',
  rollback_error: 'text?',
})
export const parseUpdateFailure = shapeValidator({
  version: 'text',
  attempt: 'integer',
  reason: 'text',
  message: 'text',
})

/**
 * Copies the known properties of an untrusted status, or returns undefined if it is malformed.
 * Long or unprintable text is cleaned rather than rejected, so that it cannot hide a failure.
 */
export function sanitizeUpdateStatus(json: unknown): UpdateStatus | undefined {
  const status = statusShape(json)
  if (status === undefined || !isStringArray(status.keys)) return undefined
  const { group, bucket } = status
  if (!UPDATE_GROUP_PATTERN.test(group) || bucket < 0 || bucket >= BUCKET_COUNT) return undefined
  const fingerprints = new Set(status.keys.filter((key) => FINGERPRINT.test(key)))
  const keys = [...fingerprints].sort().slice(0, REPORTED_KEYS_MAX)
  const failure = status.failure && sanitizeFailure(status.failure)
  if (status.failure !== undefined && failure === undefined) return undefined
  const details = Object.entries({
    failure,
    build: parseBuild(status.build),
    previous: parseBuild(status.previous),
    on_probation: status.on_probation,
    check_error: sanitizeMessage(status.check_error),
    failed_checks: status.failed_checks,
    rollback_error: sanitizeMessage(status.rollback_error),
  }).filter(([, value]) => value !== undefined)
  return { group, bucket, keys, ...Object.fromEntries(details) }
}

function sanitizeMessage(message: string | undefined): string | undefined {
  return message && sanitizeText(message, FAILURE_MESSAGE_CHARACTERS_MAX)
}

function sanitizeFailure(json: unknown): UpdateFailure | undefined {
  const failure = parseUpdateFailure(json)
  if (failure === undefined) return undefined
  return {
    version: sanitizeText(failure.version, WORD_CHARACTERS_MAX),
    attempt: failure.attempt,
    reason: sanitizeText(failure.reason, WORD_CHARACTERS_MAX),
    message: sanitizeText(failure.message, FAILURE_MESSAGE_CHARACTERS_MAX),
  }
}

function sanitizeText(text: string, charactersMax: number): string {
  return text.slice(0, charactersMax).replaceAll(UNPRINTABLE, ' ').trim()
}
