import type { YamuxErrorCode } from '#core/yamux/errors.ts'
import type { EventData, NewEvent } from '../base/events/event.ts'
import type { Registration } from './handshake/handshake.ts'

/** How a tunnel ended. */
export interface TunnelCloseInfo {
  readonly code: YamuxErrorCode
  /** Whether the node had asked the listener to open a replacement tunnel. */
  readonly wasAskedToReconnect: boolean
  readonly hasExpired: boolean
}

/**
 * Emits events when listeners connect to or disconnect from this node.
 *
 * Replacing a tunnel emits no events, or a rolling restart would emit them for every tunnel. All of
 * a listener's tunnels count as one connection, because a listener briefly opens several while
 * looking for another node.
 */
export class TunnelEvents {
  private readonly emit: (event: NewEvent) => void
  /** The tunnel count of each listener that announces an id. */
  private readonly counts = new Map<string, number>()

  constructor(emit: (event: NewEvent) => void) {
    this.emit = emit
  }

  /** Reports a new tunnel. Returns a function that reports its close. */
  opened(registration: Registration): (closeInfo: TunnelCloseInfo) => void {
    const { announcement, routeKey, endpointId, tenantId, isMakeBeforeBreak, isReplacement } =
      registration
    const subject = { subject: endpointId, tenantId }
    const data = toEventData(registration)
    const listener = announcement.listenerId === '' ? '' : `${announcement.listenerId} ${routeKey}`
    const isFirstTunnel = this.count(listener, 1) === 1
    if (isFirstTunnel && !isReplacement) this.emit({ type: 'tunnel.connected', ...subject, data })
    return ({ code, wasAskedToReconnect, hasExpired }) => {
      const isLastTunnel = this.count(listener, -1) === 0
      const wasReplaced =
        isMakeBeforeBreak && wasAskedToReconnect && code === 'closed' && !hasExpired
      if (!isLastTunnel || wasReplaced) return
      const reason = hasExpired ? 'token-expired' : code
      this.emit({ type: 'tunnel.disconnected', ...subject, data: { ...data, reason } })
    }
  }

  /**
   * Updates and returns a listener's tunnel count. Each tunnel without a listener id counts as a
   * separate listener.
   */
  private count(listener: string, delta: 1 | -1): number {
    if (listener === '') return delta === 1 ? 1 : 0
    const newCount = (this.counts.get(listener) ?? 0) + delta
    if (newCount === 0) this.counts.delete(listener)
    else this.counts.set(listener, newCount)
    return newCount
  }
}

function toEventData({ announcement, clientIp }: Registration): EventData {
  const { listenerId, name, version, labels } = announcement
  return {
    client_ip: clientIp,
    ...(listenerId !== '' && { listener_id: listenerId, agent: name, version }),
    ...(labels.size > 0 && { labels: Object.fromEntries(labels) }),
  }
}
