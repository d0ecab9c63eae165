import type { EndpointHealthDocument } from '#server/features/traffic/traffic-operations.ts'
import { formatOutcome, shortenReason } from '#server/proxy/request-outcome.ts'
import { capitalize, type Tone, toSentence } from '../parts/state.tsx'

export interface HealthStatus {
  readonly tone: Tone
  readonly text: string
  readonly cause?: string
}

/** An endpoint is degraded if this fraction of its requests failed, the latest one recently. */
const DEGRADED_ERROR_RATE = 0.01
const RECENT_MS = 60_000

/** Judges an endpoint by its recent requests. Denials are neither failures nor proof of health. */
export function assessEndpoint(
  health: EndpointHealthDocument | undefined,
  nowMs: number,
): HealthStatus {
  if (health?.stopped_share) return { tone: 'idle', text: 'Stopped' }
  const { failing, errors = 0, outcomes, last_error: error } = health ?? {}
  const successes = outcomes?.['succeeded'] ?? 0
  if (error !== undefined) {
    const cause = toSentence(shortenReason(error.reason))
    const text = error.outcome ? capitalize(formatOutcome(error.outcome)) : 'Failing'
    if (failing) return { tone: 'bad', text, cause }
    const isRecent = nowMs - Date.parse(error.time) < RECENT_MS
    if (isRecent && errors >= (errors + successes) * DEGRADED_ERROR_RATE) {
      return { tone: 'warning', text: 'Some requests failed', cause }
    }
  }
  return successes > 0 ? { tone: 'good', text: 'Healthy' } : { tone: 'idle', text: 'Connected' }
}
