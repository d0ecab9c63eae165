import { asRouteKey } from '#core/routing-table/route-key.ts'
import { requestError } from '#io/net/http/local-reply.ts'
import type { RequestFilter } from '../../ingress/access/request-filter.ts'
import { recordHandler } from '../../state/records/record-kind.ts'
import { defineFeature } from '../feature.ts'
import { SERVICE_OPERATIONS } from './service-operations.ts'
import { getProtocol, SERVICE, type Service, getNetworkId } from './service-record.ts'
import { ServiceStates } from './service-states.ts'
import { ServiceUpstreams } from './service-upstreams.ts'

const NO_HTTP_REPLY = { status: 421, error: 'the service takes TCP only', kind: 'request' } as const
const NAME_TAKEN_REPLY = { status: 409, error: 'a service has the name', kind: 'request' } as const

/**
 * The rejection for an open connection whose service has changed. Never sent for a new connection.
 */
const SERVICE_CHANGED_REPLY = {
  ...requestError(403, 'the service was deleted, or leads to another target now'),
  abortReason: 'target-changed',
} as const

/**
 * Lets operators expose a target in an agent's network as an endpoint. The configuration is stored
 * in the cluster, not on the agent.
 */
export const services = defineFeature({
  operations: SERVICE_OPERATIONS,
  build: (node, primary) => {
    const upstreams = new ServiceUpstreams(node)
    const states = new ServiceStates(node, upstreams)
    return {
      node,
      upstreams,
      states,
      primary,
      handlers: [states.handler],
      recordHandlers: [
        recordHandler(SERVICE, (key, record) => {
          node.policies.invalidate(asRouteKey(key))
          upstreams.set(asRouteKey(key), record?.value)
          node.impliedRules.update()
          if (record !== undefined) node.closeRejectedTunnels()
        }),
      ],
      filterFor: (routeKey) => {
        const service = node.records.get(SERVICE, routeKey)?.value
        return (
          service && createServiceFilter(service, () => node.records.get(SERVICE, routeKey)?.value)
        )
      },
    }
  },
})

function createServiceFilter(
  service: Service,
  getCurrentService: () => Service | undefined,
): RequestFilter {
  const acceptsHttp = getProtocol(service) !== 'tcp'
  return {
    destination: `${getNetworkId(service)} ${service.target}`,
    // Reject listeners that use the service's name, since they would receive some of the service's
    // connections.
    listener: () => NAME_TAKEN_REPLY,
    request: ({ request }) => {
      const latestService = getCurrentService()
      if (
        latestService?.target !== service.target ||
        getNetworkId(latestService) !== getNetworkId(service)
      )
        return SERVICE_CHANGED_REPLY
      // Reject HTTP requests to TCP services, to prevent cross-protocol attacks: any web page can
      // send a request, and servers such as Redis would run each line of the request as a command.
      return request.kind !== 'http' || acceptsHttp ? undefined : NO_HTTP_REPLY
    },
  }
}
