import type { JSX } from 'preact'
import { useApp } from '../app.ts'
import { formatDuration } from './quantities.ts'

/** Shows the time elapsed since a timestamp, with the exact time as a tooltip. */
export function Age({ since }: { readonly since: string }): JSX.Element {
  const { nowMs } = useApp()
  return (
    <time dateTime={since} title={new Date(since).toLocaleString()}>
      {formatDuration(nowMs.value - Date.parse(since))}
    </time>
  )
}

/** Shows the time remaining until a timestamp, with the exact time as a tooltip. */
export function TimeUntil({ time }: { readonly time: string }): JSX.Element {
  const { nowMs } = useApp()
  const remainingMs = Date.parse(time) - nowMs.value
  return (
    <time dateTime={time} title={new Date(time).toLocaleString()}>
      {remainingMs <= 0 ? 'now' : `in ${formatDuration(remainingMs)}`}
    </time>
  )
}
