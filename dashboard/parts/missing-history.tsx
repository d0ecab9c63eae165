import type { JSX } from 'preact'
import type { TrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import { formatClockTime } from './chart.tsx'
import { formatNames } from './format-names.ts'

/** Returns the time before which the traffic is incomplete, or undefined if it is complete. */
export function getIncompleteUntil(traffic: TrafficDocument): string | undefined {
  const times = [traffic.history_since, traffic.missing_history?.at(-1)?.until]
  return times
    .filter((time) => time !== undefined)
    .toSorted()
    .at(-1)
}

/** Explains the shaded part of the charts, which would otherwise look like a rise in traffic. */
export function MissingHistory({ traffic }: { readonly traffic: TrafficDocument }): JSX.Element {
  const { history_since: since, missing_history: gaps } = traffic
  const lastGap = gaps.at(-1)
  return (
    <>
      {lastGap !== undefined && (
        <p class="notice" role="status">
          The history of {formatNames(gaps.map(({ node_id: id }) => id))} is missing: it is lost
          when a node stops or is unreachable. Before {formatClockTime(lastGap.until)} (shaded),
          traffic may have been higher than shown.
        </p>
      )}
      {since !== undefined && (
        <p class="label">
          History starts at {formatClockTime(since)}, when the oldest running node started.
        </p>
      )}
    </>
  )
}
