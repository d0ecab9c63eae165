import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import { OTHER_MACHINES_FIELD } from '../../protocol/header-fields.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Logger } from '../../log/logger.ts'
import { BoundedSet } from '../../std/bounded-map.ts'

/** The most endpoints that are remembered as logged. */
const REMEMBERED_MAX = 1_000

/**
 * Notices when an endpoint has listeners on several machines. That is right for replicas; for two
 * developers who chose the same name it explains why each sees only some of the requests.
 */
export class EndpointMachines {
  private readonly logger: Logger
  /** The number of tunnels to this node by the name of the machine, for each endpoint. */
  private readonly machines = new Map<RouteKey, Map<string, number>>()
  private readonly logged = new BoundedSet<RouteKey>(REMEMBERED_MAX)

  constructor(logger: Logger) {
    this.logger = logger
  }

  /** The field of the response that tells a listener of other machines; none without them. */
  fieldFor(
    routeKey: RouteKey,
    agent: Pick<AgentAnnouncement, 'name'>,
  ): Readonly<Record<string, string>> {
    const { length } = this.others(routeKey, agent)
    return length === 0 ? {} : { [OTHER_MACHINES_FIELD]: String(length) }
  }

  /**
   * Counts a tunnel, and logs the first one from a further machine with the fields `about`. The
   * returned function ends the count.
   */
  opened(
    routeKey: RouteKey,
    agent: Pick<AgentAnnouncement, 'name'>,
    about: Readonly<Record<string, string>>,
  ): () => void {
    const { name } = agent
    // The Go Piko's agents do not name their machine.
    if (name === '') return () => {}
    const machines = this.machines.get(routeKey) ?? new Map<string, number>()
    this.machines.set(routeKey, machines)
    machines.set(name, (machines.get(name) ?? 0) + 1)
    this.log(routeKey, [name, ...this.others(routeKey, agent)], about)
    return () => {
      const left = (machines.get(name) ?? 0) - 1
      if (left > 0) machines.set(name, left)
      else machines.delete(name)
      if (machines.size === 0 && this.machines.get(routeKey) === machines) {
        this.machines.delete(routeKey)
      }
    }
  }

  private others(routeKey: RouteKey, { name }: Pick<AgentAnnouncement, 'name'>): string[] {
    if (name === '') return []
    return [...(this.machines.get(routeKey)?.keys() ?? [])].filter((other) => other !== name)
  }

  private log(
    routeKey: RouteKey,
    machines: readonly string[],
    about: Readonly<Record<string, string>>,
  ): void {
    if (machines.length === 1 || !this.logged.add(routeKey)) return
    this.logger.info('several machines serve the endpoint and share its requests', {
      ...about,
      machines: machines.join(', '),
    })
  }
}
