import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import { OTHER_MACHINES_HEADER } from '#core/protocol/piko-headers.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import { BoundedSet } from '#std/bounded-map.ts'

/** The capacity of the set that prevents logging the same endpoint twice. */
const LOGGED_ENDPOINTS_MAX = 1_000

/**
 * Detects endpoints that have listeners on several machines. That is expected for replicas, but if
 * two developers picked the same name, it explains why each sees only some of the requests.
 */
export class EndpointMachines {
  private readonly logger: Logger
  /** For each endpoint, the number of local tunnels by machine name. */
  private readonly machines = new Map<RouteKey, Map<string, number>>()
  private readonly loggedEndpoints = new BoundedSet<RouteKey>(LOGGED_ENDPOINTS_MAX)

  constructor(logger: Logger) {
    this.logger = logger
  }

  /**
   * Returns the response header that tells a listener how many other machines serve its endpoint,
   * if any do.
   */
  buildHeader(
    routeKey: RouteKey,
    announcement: Pick<AgentAnnouncement, 'name'>,
  ): Readonly<Record<string, string>> {
    const { length } = this.findOtherMachines(routeKey, announcement)
    return length === 0 ? {} : { [OTHER_MACHINES_HEADER]: String(length) }
  }

  /**
   * Counts a tunnel, and logs the first time that a second machine serves the endpoint. Returns a
   * function that removes the tunnel from the count.
   */
  opened(
    routeKey: RouteKey,
    announcement: Pick<AgentAnnouncement, 'name'>,
    logFields: Readonly<Record<string, string>>,
  ): () => void {
    const { name } = announcement
    // Go Piko agents do not report a machine name.
    if (name === '') return () => {}
    const machines = this.machines.get(routeKey) ?? new Map<string, number>()
    this.machines.set(routeKey, machines)
    machines.set(name, (machines.get(name) ?? 0) + 1)
    this.logMachines(routeKey, [name, ...this.findOtherMachines(routeKey, announcement)], logFields)
    return () => {
      const remainingCount = (machines.get(name) ?? 0) - 1
      if (remainingCount > 0) machines.set(name, remainingCount)
      else machines.delete(name)
      if (machines.size === 0 && this.machines.get(routeKey) === machines) {
        this.machines.delete(routeKey)
      }
    }
  }

  private findOtherMachines(
    routeKey: RouteKey,
    { name }: Pick<AgentAnnouncement, 'name'>,
  ): string[] {
    if (name === '') return []
    return [...(this.machines.get(routeKey)?.keys() ?? [])].filter((other) => other !== name)
  }

  private logMachines(
    routeKey: RouteKey,
    machines: readonly string[],
    logFields: Readonly<Record<string, string>>,
  ): void {
    if (machines.length === 1 || !this.loggedEndpoints.add(routeKey)) return
    this.logger.info(
      'endpoint has listeners on several machines; requests are load balanced across them',
      {
        ...logFields,
        machines: machines.join(', '),
      },
    )
  }
}
