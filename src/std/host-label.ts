/** A DNS label, as accepted by clients and resolvers (RFC 1035 §2.3.4). */
const HOST_LABEL = /^[\w-]{1,63}$/

/** Whether an endpoint ID can be used as the first label of a host name. */
export function isHostLabel(endpointId: string): boolean {
  return HOST_LABEL.test(endpointId)
}

/** The warning for an endpoint ID that is not a valid DNS label. */
export const INVALID_HOST_LABEL_WARNING =
  'the endpoint id is not a valid host name label, so clients must send it in the ' +
  'x-piko-endpoint header'
