import type { JSX } from 'preact'
import type { JoinKeysDocument } from '#server/features/agents/enrollment/join-key-operations.ts'
import type { BlocksDocument } from '#server/features/blocks/blocks.ts'
import type { PortDocument } from '#server/features/ports/port-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { formatCount } from '../parts/quantities.ts'
import { TimeUntil } from '../parts/time.tsx'
import { buildHref } from '../router.ts'

const WINDOW_MS = 7 * 86_400_000
const ROWS_MAX = 8

/**
 * Lists the TCP ports, blocks and join keys that expire within a week. Nodes report expiring
 * certificates and tokens as problems.
 */
export function ExpiringSoon(): JSX.Element | null {
  const nowMs = useApp().nowMs.value
  const { ports = [] } = useDocument<{ ports: PortDocument[] }>('/ports', 10_000).value ?? {}
  const { blocks = [] } = useDocument<BlocksDocument>('/blocks', 10_000).value ?? {}
  const { join_keys: keys = [] } = useDocument<JoinKeysDocument>('/join-keys', 30_000).value ?? {}
  const items = [
    ...ports.map(({ port, until = '' }) => ({
      text: `TCP port ${port}`,
      href: buildHref(['access']),
      time: until,
    })),
    ...blocks.map(({ endpoint_id: id, tenant_id: tenant, until }) => ({
      text: `Block on ${id}`,
      href: buildHref(['endpoints', id], { tenant }),
      time: until,
    })),
    ...keys
      .filter(({ used, uses }) => used < uses)
      .map(({ id, names, expires_at: time }) => ({
        text: `Join key for ${names}`,
        href: buildHref(['join-keys'], { q: id }),
        time,
      })),
  ]
    .filter(({ time }) => Date.parse(time) > nowMs && Date.parse(time) < nowMs + WINDOW_MS)
    .toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time))
  if (items.length === 0) return null
  return (
    <section>
      <h2>Expiring soon</h2>
      <ul class="rows">
        {items.slice(0, ROWS_MAX).map(({ text, href, time }) => (
          <li key={text + href}>
            <a href={href}>{text}</a>
            <span class="number">
              <TimeUntil time={time} />
            </span>
          </li>
        ))}
      </ul>
      {items.length > ROWS_MAX && (
        <p class="label">and {formatCount(items.length - ROWS_MAX)} more</p>
      )}
    </section>
  )
}
