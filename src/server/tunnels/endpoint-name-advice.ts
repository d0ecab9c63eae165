import type { RouteKey } from '../../cluster/route-key.ts'
import type { Logger } from '../../log/logger.ts'
import { BoundedSet } from '../../std/bounded-map.ts'
import { isHostLabel, NO_HOST_LABEL } from '../../std/host-label.ts'

/** So many endpoints that were warned about are remembered. */
const REMEMBERED_MAX = 1_000

/** Ids that one piece of advice names. */
const SHOWN_MAX = 3

/** Ids of served endpoints that differ from `endpointId` by case only; see ClusterTable. */
export type CaseVariants = (prefix: string, endpointId: string) => readonly string[]

/**
 * Warns about endpoint ids that clients cannot name by a host: those that no label of a host name
 * can be, and those that differ from another id by case only. Nothing is refused because of that:
 * the field x-piko-endpoint names every id exactly.
 */
export class EndpointNameAdvice {
  private readonly caseVariants: CaseVariants
  private readonly logger: Logger
  private readonly remembered = new BoundedSet<string>(REMEMBERED_MAX)

  constructor(caseVariants: CaseVariants, logger: Logger) {
    this.caseVariants = caseVariants
    this.logger = logger
  }

  /**
   * Logs the advice on an endpoint that a listener has registered, once for each name that nodes
   * route by, with the fields `about`.
   */
  registered(
    routeKey: RouteKey,
    endpointId: string,
    about: Readonly<Record<string, string>>,
  ): void {
    const isLabel = isHostLabel(endpointId)
    const advice = isLabel ? this.adviceOnVariants(routeKey, endpointId) : NO_HOST_LABEL
    if (advice === undefined || !this.remembered.add(routeKey)) return
    this.logger.warn(advice, about)
  }

  /**
   * That the endpoint differs from others by case, which only this node can know. That no host can
   * name an id the agent knows by itself.
   */
  adviceOnVariants(routeKey: RouteKey, endpointId: string): string | undefined {
    const variants = this.caseVariants(routeKey.slice(0, -endpointId.length), endpointId)
    if (variants.length === 0) return undefined
    const shown = variants.slice(0, SHOWN_MAX).join(', ')
    const more = variants.length > SHOWN_MAX ? ', …' : ''
    return (
      `this endpoint differs from ${shown}${more} by case only: ` +
      'clients have to name it in x-piko-endpoint'
    )
  }
}
