import type { IncomingHttpHeaders } from 'node:http'
import {
  UNANNOUNCED,
  parseAgent,
  type AgentAnnouncement,
} from '../../protocol/agent-announcement.ts'
import {
  AGENT_FIELD,
  LABELS_FIELD,
  CLIENT_FIELD,
  NODE_FEATURES_FIELD,
  NOTICE_FIELD,
} from '../../protocol/header-fields.ts'
import { NODE_FEATURES_VALUE } from '../../protocol/node-announcement.ts'
import { serializeNotice } from '../../protocol/node-notice.ts'
import type { Logger } from '../../log/logger.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Metrics } from '../../metrics/metrics.ts'

const NOTHING = {}

/** Exchanges the agent's and this node's feature announcements in the tunnel handshake. */
export class AgentAnnouncements {
  private readonly logger: Logger
  private readonly ignored: Counter

  constructor(logger: Logger, metrics: Metrics) {
    this.logger = logger
    this.ignored = metrics.counter(
      'piko_upstreams_announcements_ignored_total',
      'x-piko-agent headers that were malformed or too long.',
    )
  }

  /**
   * Parses the agent's announcement. A malformed header is ignored, and the listener is then
   * treated like an older agent that sends none.
   */
  read(headers: IncomingHttpHeaders, about: Readonly<Record<string, string>>): AgentAnnouncement {
    const field = headers[AGENT_FIELD]
    if (typeof field !== 'string') return UNANNOUNCED
    const agent = parseAgent(field, String(headers[LABELS_FIELD] ?? ''))
    if (!('error' in agent)) return agent
    this.ignored.inc()
    this.logger.warn('x-piko-agent ignored', { ...about, reason: agent.error })
    return UNANNOUNCED
  }

  /**
   * Returns the handshake response headers. Receiving the node's features tells the agent that its
   * own were understood.
   */
  responseFields(agent: AgentAnnouncement): Readonly<Record<string, string>> {
    if (agent === UNANNOUNCED) return NOTHING
    return { [NODE_FEATURES_FIELD]: NODE_FEATURES_VALUE }
  }
}

/**
 * Returns the response header that carries warnings to the agent's operator, if the agent supports
 * it.
 */
export function noticeTo(
  agent: AgentAnnouncement,
  warnings: readonly (string | undefined)[],
): Readonly<Record<string, string>> {
  const text = warnings.filter((warning) => warning !== undefined).join('; ')
  if (text === '' || !agent.features.has('notices')) return NOTHING
  return { [NOTICE_FIELD]: serializeNotice(text) }
}

/**
 * Whether the listener, when asked to leave, opens its next tunnel before closing this one (make
 * before break).
 */
export function movesFirst(headers: IncomingHttpHeaders, agent: AgentAnnouncement): boolean {
  return headers[CLIENT_FIELD] !== undefined || agent.features.has('moves-first')
}

/** Returns the log fields that describe an agent. */
export function shownAgent(agent: AgentAnnouncement): Readonly<Record<string, string>> {
  const { listenerId, name, version, platform } = agent
  if (agent === UNANNOUNCED) return NOTHING
  const labels = Array.from(agent.labels, ([key, value]) => `${key}=${value}`).join(',')
  return {
    'listener-id': listenerId,
    agent: name,
    version,
    platform,
    ...(labels !== '' && { labels }),
  }
}
