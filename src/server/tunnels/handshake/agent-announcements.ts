import type { IncomingHttpHeaders } from 'node:http'
import {
  DEFAULT_ANNOUNCEMENT,
  parseAgentAnnouncement,
  type AgentAnnouncement,
} from '#core/protocol/agent-announcement.ts'
import {
  AGENT_HEADER,
  LABELS_HEADER,
  CLIENT_HEADER,
  NODE_FEATURES_HEADER,
  NOTICE_HEADER,
} from '#core/protocol/piko-headers.ts'
import { NODE_FEATURES_VALUE } from '#core/protocol/node-announcement.ts'
import { serializeNotice } from '#core/protocol/node-notice.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'

const NO_ENTRIES = {}

/**
 * Handles feature negotiation in the tunnel handshake: parses the agent's `x-piko-agent` header and
 * builds the node's response headers.
 */
export class AgentAnnouncements {
  private readonly logger: Logger
  private readonly ignoredCounter: Counter

  constructor(logger: Logger, metrics: Metrics) {
    this.logger = logger
    this.ignoredCounter = metrics.counter(
      'piko_upstreams_announcements_ignored_total',
      'Number of x-piko-agent headers that were ignored because they were malformed or too long.',
    )
  }

  /**
   * Parses the agent's announcement. A malformed header is ignored, and the listener is then
   * treated like a Go Piko agent, which sends none.
   */
  read(
    headers: IncomingHttpHeaders,
    logFields: Readonly<Record<string, string>>,
  ): AgentAnnouncement {
    const header = headers[AGENT_HEADER]
    if (typeof header !== 'string') return DEFAULT_ANNOUNCEMENT
    const agent = parseAgentAnnouncement(header, String(headers[LABELS_HEADER] ?? ''))
    if (!('error' in agent)) return agent
    this.ignoredCounter.inc()
    this.logger.warn('x-piko-agent ignored', { ...logFields, reason: agent.error })
    return DEFAULT_ANNOUNCEMENT
  }

  /**
   * Returns the handshake response headers that list the node's features. They also confirm to the
   * agent that its announcement was understood.
   */
  responseHeaders(announcement: AgentAnnouncement): Readonly<Record<string, string>> {
    if (announcement === DEFAULT_ANNOUNCEMENT) return NO_ENTRIES
    return { [NODE_FEATURES_HEADER]: NODE_FEATURES_VALUE }
  }
}

/**
 * Returns the response header that carries warnings to the agent's operator, if the agent supports
 * it.
 */
export function buildNoticeHeader(
  announcement: AgentAnnouncement,
  warnings: readonly (string | undefined)[],
): Readonly<Record<string, string>> {
  const text = warnings.filter((warning) => warning !== undefined).join('; ')
  if (text === '' || !announcement.features.has('notices')) return NO_ENTRIES
  return { [NOTICE_HEADER]: serializeNotice(text) }
}

/**
 * Whether the listener supports make-before-break: when asked to reconnect, it opens a new tunnel
 * before closing the old one. On the wire, this feature is called `moves-first`.
 */
export function supportsMakeBeforeBreak(
  headers: IncomingHttpHeaders,
  announcement: AgentAnnouncement,
): boolean {
  return headers[CLIENT_HEADER] !== undefined || announcement.features.has('moves-first')
}

/** Returns the log fields that describe an agent. */
export function toAgentLogFields(
  announcement: AgentAnnouncement,
): Readonly<Record<string, string>> {
  const { listenerId, name, version, platform } = announcement
  if (announcement === DEFAULT_ANNOUNCEMENT) return NO_ENTRIES
  const labels = Array.from(announcement.labels, ([key, value]) => `${key}=${value}`).join(',')
  return {
    'listener-id': listenerId,
    agent: name,
    version,
    platform,
    ...(labels !== '' && { labels }),
  }
}
