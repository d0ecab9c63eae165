import type { EventBus } from '../../base/events/event-bus.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import type { Limit } from './exceeded-limits.ts'

/** How long a problem outlasts the last time that its limit was exceeded. */
const PROBLEM_MS = 60_000

/** A brief spike is counted and logged, but raises no problem. */
const OVERLOAD_MS_MIN = 5_000

/** Returns the check for a lack of memory or CPU. It follows events, which include the workers'. */
export function watchCapacity(events: EventBus, localNodeId: string): () => ProblemDetails[] {
  const watch = (limit: Limit, durationMsMin: number, problem: ProblemDetails) => {
    let firstAtMs = 0
    let lastAtMs = Number.NEGATIVE_INFINITY
    events.subscribe(({ type, subject, nodeId }) => {
      if (type !== 'limit.exceeded' || subject !== limit || nodeId !== localNodeId) return
      const nowMs = performance.now()
      if (nowMs - lastAtMs >= PROBLEM_MS) firstAtMs = nowMs
      lastAtMs = nowMs
    })
    const isRecent = (): boolean => performance.now() - lastAtMs < PROBLEM_MS
    return () => (isRecent() && lastAtMs - firstAtMs >= durationMsMin ? [problem] : [])
  }
  const node = `Node ${localNodeId}`
  const checks = [
    watch('memory', 0, {
      code: 'memory-low',
      text: `${node} is low on memory, and closes idle connections or refuses new work.`,
      remedy:
        "raise the node's memory limit or add nodes; if you have set limits.max_buffered_bytes, " +
        'raise that too',
    }),
    watch('agent_memory', 0, {
      code: 'memory-low',
      subject: 'agent',
      text: `${node} uses an agent that is low on memory, and refuses new work.`,
      remedy: "search the node's log for agent_memory, and give that endpoint's agents more memory",
    }),
    watch('overload', OVERLOAD_MS_MIN, {
      code: 'overloaded',
      subject: 'node',
      text: `${node} gets more traffic than its CPU can serve, so some clients get no response.`,
      remedy: "add nodes or workers, or raise the node's CPU limit",
    }),
    watch('agent_overload', OVERLOAD_MS_MIN, {
      code: 'overloaded',
      subject: 'agent',
      text: `${node} has an agent that cannot keep up with its requests.`,
      remedy:
        "search the node's log for agent_overload, and give that endpoint more agents, CPU or " +
        'bandwidth',
    }),
  ]
  return () => checks.flatMap((check) => check())
}
