import type { DialOptions } from './connect/connect-options.ts'

/** Options for `EndpointAgent` and `endpointConnector`. */
export interface HttpDialOptions extends DialOptions {
  /** The endpoint to send all requests to. Default: the first label of each request's host name. */
  readonly endpoint?: string
}

/**
 * Returns the endpoint for a request to `host`. As on a node's proxy port, `my-endpoint` and
 * `my-endpoint.example` refer to the same endpoint.
 */
export function resolveEndpoint(host: string, { endpoint }: HttpDialOptions): string {
  return endpoint ?? (host.split('.', 1)[0] as string)
}
