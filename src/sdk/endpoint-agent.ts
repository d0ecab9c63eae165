import { Agent } from 'node:http'
import type { ClientRequestArgs } from 'node:http'
import type { Duplex } from 'node:stream'
import type { ClientTlsOptions } from '#io/net/tls/client-tls.ts'
import { toError } from '#std/errors.ts'
import { dial } from './dial.ts'
import { resolveEndpoint } from './endpoint-name.ts'
import type { HttpDialOptions } from './endpoint-name.ts'

/** Options for `EndpointAgent`. */
export interface EndpointAgentOptions extends HttpDialOptions {
  /**
   * Makes this an agent for `https:` requests, to a TCP endpoint whose service speaks TLS. Holds
   * the trusted CAs and a client certificate. `serverName` defaults to each request's host name.
   */
  readonly serviceTls?: ClientTlsOptions | undefined
}

/**
 * An `http.Agent` that sends requests to endpoints through Piko:
 *
 *     http.get('http://my-endpoint/path', { agent: new EndpointAgent({ url }) })
 *
 * Each request opens a new connection.
 */
export class EndpointAgent extends Agent {
  private readonly dialOptions: EndpointAgentOptions

  constructor(options: EndpointAgentOptions = {}) {
    super({ keepAlive: false })
    this.dialOptions = options
    if (options.serviceTls !== undefined)
      Object.assign(this, { protocol: 'https:', defaultPort: 443 })
  }

  override createConnection(
    { host, hostname }: ClientRequestArgs,
    onCreated?: (error: Error | null, connection: Duplex) => void,
  ): undefined {
    this.dialHost(host ?? hostname ?? '').then(
      (socket) => onCreated?.(null, socket),
      // Node's types require a connection along with the error, but Node reads only the error.
      (error: unknown) => onCreated?.(toError(error), undefined as unknown as Duplex),
    )
    return undefined
  }

  private async dialHost(host: string): Promise<Duplex> {
    const { serviceTls, ...options } = this.dialOptions
    const endpoint = resolveEndpoint(host, options)
    if (serviceTls === undefined) return dial(endpoint, options)
    return dial(endpoint, { ...options, serviceTls: { serverName: host, ...serviceTls } })
  }
}
