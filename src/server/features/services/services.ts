import { asRouteKey } from '../../../cluster/route-key.ts'
import { requestError } from '../../../net/http/local-reply.ts'
import type { RequestFilter } from '../../access/request-filter.ts'
import { recordHandler } from '../../records/record-kind.ts'
import { defineFeature } from '../feature.ts'
import { SERVICE_OPERATIONS } from './service-operations.ts'
import { protocolOf, SERVICE, type Service, viaOf } from './service-record.ts'
import { ServiceStates } from './service-states.ts'
import { ServiceUpstreams } from './service-upstreams.ts'

const NO_HTTP = { status: 421, error: 'the service takes TCP only', kind: 'request' } as const
const TAKEN = { status: 409, error: 'a service has the name', kind: 'request' } as const

/** Only ever applies to an open connection that is rechecked, never to a new one. */
const MOVED = requestError(403, 'the service was deleted, or leads to another target now')

/**
 * Lets operators expose a target in an agent's network as an endpoint. The agent persists nothing.
 */
export const services = defineFeature({
  operations: SERVICE_OPERATIONS,
  build: (node) => {
    const upstreams = new ServiceUpstreams(node)
    const states = new ServiceStates(node, upstreams)
    return {
      node,
      upstreams,
      states,
      handlers: [states.handler],
      recordHandlers: [
        recordHandler(SERVICE, (key, record) => {
          node.policies.changed(asRouteKey(key))
          upstreams.set(asRouteKey(key), record?.value)
          if (record !== undefined) node.endRefusedTunnels()
        }),
      ],
      filterFor: (routeKey) => {
        const service = node.records.get(SERVICE, routeKey)?.value
        return service && filterOf(service, () => node.records.get(SERVICE, routeKey)?.value)
      },
    }
  },
})

function filterOf(service: Service, current: () => Service | undefined): RequestFilter {
  const takesRequests = protocolOf(service) !== 'tcp'
  return {
    // A listener with the same name would receive some of the service's connections.
    listener: () => TAKEN,
    request: ({ request }) => {
      const now = current()
      if (now?.target !== service.target || viaOf(now) !== viaOf(service)) return MOVED
      // Reject HTTP for TCP services: servers such as Redis would run the request's lines as
      // commands, and any web page can send a request.
      return request.isTcp || takesRequests ? undefined : NO_HTTP
    },
  }
}
