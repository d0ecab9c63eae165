import type { AgentAnnouncement } from '../../announcement/agent-announcement.ts'
import { formatDuration } from '../../std/duration.ts'

/** A warning for an agent that would wait longer for its service than this node does. */
export function timeoutAdvice(
  agent: AgentAnnouncement,
  proxyTimeoutMs: number,
): string | undefined {
  const { timeoutMs = 0 } = agent
  if (proxyTimeoutMs === 0 || timeoutMs <= proxyTimeoutMs) return undefined
  return (
    `the listener's timeout of ${formatDuration(timeoutMs)} exceeds the node's proxy.timeout: ` +
    `requests get a 504 after ${formatDuration(proxyTimeoutMs)}`
  )
}
