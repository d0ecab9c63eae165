import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import { BoundedSet } from '#std/bounded-map.ts'
import { isHostLabel, INVALID_HOST_LABEL_WARNING } from '#std/host-label.ts'

/** The capacity of the set that prevents warning about the same endpoint twice. */
const WARNED_ENDPOINTS_MAX = 1_000

/** The maximum number of ids listed in one warning. */
const LISTED_IDS_MAX = 3

/**
 * Returns the ids of served endpoints that differ from `endpointId` only by case. See ClusterTable.
 */
export type CaseVariantFinder = (prefix: string, endpointId: string) => readonly string[]

/**
 * Warns about endpoint ids that cannot be addressed by host name: those that are not valid DNS
 * labels, and those that differ from another id only by case. They are not rejected, because the
 * x-piko-endpoint header can address any id exactly.
 */
export class EndpointNameWarnings {
  private readonly findCaseVariants: CaseVariantFinder
  private readonly logger: Logger
  private readonly warnedEndpoints = new BoundedSet<string>(WARNED_ENDPOINTS_MAX)

  constructor(findCaseVariants: CaseVariantFinder, logger: Logger) {
    this.findCaseVariants = findCaseVariants
    this.logger = logger
  }

  /** Logs any warning for a newly registered endpoint, once per route key. */
  onRegistered(
    routeKey: RouteKey,
    endpointId: string,
    logFields: Readonly<Record<string, string>>,
  ): void {
    const isLabel = isHostLabel(endpointId)
    const warning = isLabel ? this.getCaseWarning(routeKey, endpointId) : INVALID_HOST_LABEL_WARNING
    if (warning === undefined || !this.warnedEndpoints.add(routeKey)) return
    this.logger.warn(warning, logFields)
  }

  /**
   * Returns a warning if the endpoint id differs from other ids only by case. It is sent to the
   * agent, which cannot detect this conflict itself.
   */
  getCaseWarning(routeKey: RouteKey, endpointId: string): string | undefined {
    const variants = this.findCaseVariants(routeKey.slice(0, -endpointId.length), endpointId)
    if (variants.length === 0) return undefined
    const listedIds = variants.slice(0, LISTED_IDS_MAX).join(', ')
    const ellipsis = variants.length > LISTED_IDS_MAX ? ', …' : ''
    return (
      `this endpoint id differs from ${listedIds}${ellipsis} by ` +
      'case only, so clients must select it ' +
      'with the x-piko-endpoint header'
    )
  }
}
