import type { ComponentChildren, JSX } from 'preact'
import type { EventDocument, EventType } from '../../src/server/events/event.ts'
import { useDocument } from '../app.ts'
import { hrefOf } from '../router.ts'
import { State, type Tone } from './state.tsx'
import { Age } from './time.tsx'

interface Shown {
  readonly tone: Tone
  /** Follows the subject: `n1 joined the cluster`. */
  readonly text: string
}

const EVENTS: Readonly<Partial<Record<EventType, Shown>>> = {
  'node.joined': { tone: 'good', text: 'joined the cluster' },
  'node.unreachable': { tone: 'bad', text: 'does not respond' },
  'node.returned': { tone: 'good', text: 'is back' },
  'node.draining': { tone: 'warning', text: 'sends its agents to other nodes' },
  'node.uninformed': { tone: 'bad', text: 'started without the records of the cluster' },
  'node.left': { tone: 'idle', text: 'was stopped' },
  'problem.raised': { tone: 'bad', text: 'has the problem' },
  'problem.cleared': { tone: 'good', text: 'no longer has the problem' },
  'endpoint.online': { tone: 'good', text: 'is online' },
  'endpoint.offline': { tone: 'bad', text: 'has no agent' },
  'agent.enrolled': { tone: 'good', text: 'enrolled' },
  'agent.reenrolled': { tone: 'warning', text: 'was re-imaged, and has a new key pair' },
  'agent.waiting': { tone: 'warning', text: 'waits for approval' },
  'agent.duplicated': { tone: 'warning', text: 'runs on several machines' },
  'port.opened': { tone: 'warning', text: 'got a TCP port' },
  'port.closed': { tone: 'idle', text: 'lost a TCP port' },
  'certificate.expiring': { tone: 'warning', text: 'has a certificate that expires soon' },
  'certificate.issued': { tone: 'good', text: 'got a certificate' },
  'certificate.failed': { tone: 'bad', text: 'got no new certificate' },
  'config.reloaded': { tone: 'idle', text: 'took over a changed configuration' },
  'config.rejected': { tone: 'bad', text: 'refused a changed configuration' },
  'limit.exceeded': { tone: 'warning', text: 'was exceeded' },
  'token.revoked': { tone: 'idle', text: 'was revoked' },
}

const SHOWN_MAX = 8

/** The last changes in the cluster, newest first. Single tunnels are no news. */
export function EventList(): JSX.Element {
  const types = Object.keys(EVENTS).join(',')
  const { value } = useDocument<{ events: readonly EventDocument[] }>(
    `/events/recent?limit=${SHOWN_MAX}&types=${types}`,
    3_000,
  )
  const events = value?.events ?? []
  if (events.length === 0) return <p class="label">Nothing has changed since this node started.</p>
  return (
    <ul class="rows">
      {events.toReversed().map((event) => (
        <li key={event.id}>
          <State tone={EVENTS[event.type]?.tone ?? 'idle'}>
            <Subject event={event} /> {EVENTS[event.type]?.text}
            {event.type.startsWith('problem.') && ` ${String(event.data['code'])}`}
          </State>
          <span class="label number">
            <Age of={event.timestamp} />
          </span>
        </li>
      ))}
    </ul>
  )
}

function Subject({ event }: { readonly event: EventDocument }): ComponentChildren {
  const { type, subject, tenant_id: tenant } = event
  if (!/^(endpoint|port)\./.test(type)) return subject
  return <a href={hrefOf(['endpoints', subject], { tenant })}>{subject}</a>
}
