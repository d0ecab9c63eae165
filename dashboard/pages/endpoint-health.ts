import type { EndpointHealthDocument } from '#server/features/traffic/traffic-operations.ts'
import { formatOutcome, isDegraded, shortenReason } from '#server/proxy/request-outcome.ts'
import { capitalize, type Tone, toSentence } from '../parts/state.tsx'

export interface HealthStatus {
  readonly tone: Tone
  readonly text: string
  readonly cause?: string
}

/** Judges an endpoint by its recent requests. Denials are neither failures nor proof of health. */
export function assessEndpoint(
  health: EndpointHealthDocument | undefined,
  nowMs: number,
): HealthStatus {
  if (health?.stopped_share) return { tone: 'idle', text: 'Stopped' }
  const { failing, outcomes, last_error: error } = health ?? {}
  const successes = outcomes?.['succeeded'] ?? 0
  if (error !== undefined) {
    const cause = toSentence(shortenReason(error.reason))
    const text = error.outcome ? capitalize(formatOutcome(error.outcome)) : 'Failing'
    if (failing) return { tone: 'bad', text, cause }
    // The agent has returned, and no request has reached its service yet.
    if (error.outcome === 'no_agent' && successes === 0) return { tone: 'idle', text: 'Connected' }
    if (isDegraded(health, nowMs)) return { tone: 'warning', text: 'Some requests failed', cause }
  }
  return successes > 0 ? { tone: 'good', text: 'Healthy' } : { tone: 'idle', text: 'Connected' }
}
