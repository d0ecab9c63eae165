import type { DialOptions } from './connect/connect-options.ts'

/** Options of HTTP clients. */
export interface HttpDialOptions extends DialOptions {
  /** The endpoint of all requests. Default: the first label of each request's host name. */
  readonly endpoint?: string
}

/**
 * The endpoint of a request to a host: `my-endpoint` and `my-endpoint.example` name the same
 * endpoint, as at a node's proxy port.
 */
export function endpointOf(host: string, { endpoint }: HttpDialOptions): string {
  return endpoint ?? (host.split('.', 1)[0] as string)
}
