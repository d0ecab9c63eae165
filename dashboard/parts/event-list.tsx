import type { ComponentChildren, JSX } from 'preact'
import type { EventDocument, EventType } from '#server/base/events/event.ts'
import { useDocument } from '../app.ts'
import { buildHref } from '../router.ts'
import { CHANGE_TYPES, describeActor, describeChange } from './describe-change.ts'
import { StatusIndicator, type Tone } from './state.tsx'
import { Age } from './time.tsx'

interface EventDisplay {
  readonly tone: Tone
  /** The text after the event's subject, as in `n1 joined the cluster`. */
  readonly text: string
}

const EVENTS: Readonly<Partial<Record<EventType, EventDisplay>>> = {
  'node.joined': { tone: 'good', text: 'joined the cluster' },
  'node.unreachable': { tone: 'bad', text: 'is unreachable' },
  'node.returned': { tone: 'good', text: 'is reachable again' },
  'node.draining': { tone: 'warning', text: 'is draining' },
  'node.uninformed': { tone: 'bad', text: 'started before syncing the cluster’s state' },
  'node.left': { tone: 'idle', text: 'shut down' },
  'problem.raised': { tone: 'bad', text: 'raised the problem' },
  'problem.cleared': { tone: 'good', text: 'cleared the problem' },
  'endpoint.online': { tone: 'good', text: 'is online' },
  'endpoint.offline': { tone: 'bad', text: 'is offline' },
  'agent.enrolled': { tone: 'good', text: 'enrolled' },
  'agent.reenrolled': { tone: 'warning', text: 'was re-imaged and has a new key pair' },
  'agent.waiting': { tone: 'warning', text: 'is waiting for approval' },
  'agent.duplicated': { tone: 'warning', text: 'is running on several machines' },
  'update.failed': { tone: 'warning', text: 'failed to install an update' },
  'port.opened': { tone: 'warning', text: 'had a TCP port opened' },
  'port.closed': { tone: 'idle', text: 'had a TCP port closed' },
  'certificate.expiring': { tone: 'warning', text: 'has a certificate that expires soon' },
  'certificate.issued': { tone: 'good', text: 'was issued a certificate' },
  'certificate.failed': { tone: 'bad', text: 'failed to get a certificate' },
  'limit.exceeded': { tone: 'warning', text: 'was exceeded' },
  'token.revoked': { tone: 'idle', text: 'was revoked' },
}

const ENROLLMENT_PENDING: EventDisplay = { tone: 'warning', text: 'asked for approval to enroll' }

const EVENTS_MAX = 8

/** Lists recent cluster events, newest first. Events for individual tunnels are omitted. */
export function EventList(): JSX.Element {
  const types = [...Object.keys(EVENTS), ...CHANGE_TYPES].join(',')
  const { value } = useDocument<{ events: readonly EventDocument[] }>(
    `/events/recent?limit=${EVENTS_MAX}&types=${types}`,
    3_000,
  )
  const events = value?.events ?? []
  if (events.length === 0) return <p class="label">No events since this node started.</p>
  return (
    <ul class="rows">
      {events.toReversed().map((event) => (
        <li key={event.id}>
          <EventSummary event={event} />
          <span class="label number">
            <Age since={event.timestamp} /> ago
          </span>
        </li>
      ))}
    </ul>
  )
}

function EventSummary({ event }: { readonly event: EventDocument }): JSX.Element {
  const { type, data } = event
  const isPending = type === 'agent.enrolled' && data['state'] === 'pending'
  const display = isPending ? ENROLLMENT_PENDING : EVENTS[type]
  if (display === undefined) {
    return (
      <StatusIndicator tone={type === 'config.rejected' ? 'bad' : 'idle'}>
        {describeActor(event)} <a href={buildHref(['changes'])}>{describeChange(event)}</a>
      </StatusIndicator>
    )
  }
  return (
    <StatusIndicator tone={display.tone}>
      <Subject event={event} /> {display.text}
      {type.startsWith('problem.') && ` ${String(data['code'])}`}
    </StatusIndicator>
  )
}

function Subject({ event }: { readonly event: EventDocument }): ComponentChildren {
  const { type, subject, tenant_id: tenant } = event
  if (!/^(endpoint|port)\./.test(type)) return subject
  return <a href={buildHref(['endpoints', subject], { tenant })}>{subject}</a>
}
