import type { JSX } from 'preact'
import { useApp } from '../app.ts'
import { spanText } from './quantities.ts'

/** Shows the time elapsed since a timestamp, with the exact time as a tooltip. */
export function Age({ of }: { readonly of: string }): JSX.Element {
  const { nowMs } = useApp()
  return (
    <time dateTime={of} title={new Date(of).toLocaleString()}>
      {spanText(nowMs.value - Date.parse(of))}
    </time>
  )
}

/** Shows the time remaining until a timestamp, with the exact time as a tooltip. */
export function Until({ time }: { readonly time: string }): JSX.Element {
  const { nowMs } = useApp()
  const leftMs = Date.parse(time) - nowMs.value
  return (
    <time dateTime={time} title={new Date(time).toLocaleString()}>
      {leftMs <= 0 ? 'now' : `in ${spanText(leftMs)}`}
    </time>
  )
}
