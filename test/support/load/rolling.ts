import { formatHostPort } from '#std/host-port.ts'
import { startMember, type ClusterMember } from '../piko/cluster.ts'

/**
 * Returns flags for a production-like shutdown: a delay for the load balancer, then a grace period
 * for in-flight requests. Event streams never finish, so they are aborted after `grace`.
 */
export function gracefulShutdownFlags(grace: string): readonly string[] {
  return ['--shutdown.delay', '500ms', '--grace-period', grace]
}

/**
 * Replaces a node as a rolling update does: a new one joins, and takes its place in `nodes`, the
 * targets of the load balancer. Then the old one stops. `flags` are those of all nodes.
 */
export async function replaceNode(
  nodes: ClusterMember[],
  old: ClusterMember,
  flags: readonly string[],
): Promise<void> {
  const { gossip } = (nodes.at(-1) as ClusterMember).addresses
  const join = ['--cluster.join', formatHostPort(gossip)]
  nodes.push(await startMember(`${old.id}-new`, [...join, ...flags]))
  nodes.splice(nodes.indexOf(old), 1)
  await old.stop()
}

/** Repeats `step` for each subject until `event` is over; at least once. */
export async function repeatDuring<Subject>(
  subjects: readonly Subject[],
  step: (subject: Subject) => Promise<void>,
  event: Promise<unknown>,
): Promise<void> {
  const over = new AbortController()
  const ended = event.finally(() => over.abort())
  const steps = subjects.map(async (subject) => {
    do await step(subject)
    while (!over.signal.aborted)
  })
  await Promise.all([ended, ...steps])
}
