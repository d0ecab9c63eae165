import { Agent } from 'node:http'
import type { ClientRequestArgs } from 'node:http'
import type { Duplex } from 'node:stream'
import { toError } from '#std/errors.ts'
import { dial } from './dial.ts'
import { resolveEndpoint } from './endpoint-name.ts'
import type { HttpDialOptions } from './endpoint-name.ts'

/**
 * An `http.Agent` that sends requests to endpoints through Piko:
 *
 *     http.get('http://my-endpoint/path', { agent: new EndpointAgent({ url }) })
 *
 * Each request opens a new connection.
 */
export class EndpointAgent extends Agent {
  private readonly dialOptions: HttpDialOptions

  constructor(options: HttpDialOptions = {}) {
    super({ keepAlive: false })
    this.dialOptions = options
  }

  override createConnection(
    { host, hostname }: ClientRequestArgs,
    onCreated?: (error: Error | null, connection: Duplex) => void,
  ): undefined {
    const endpoint = resolveEndpoint(host ?? hostname ?? '', this.dialOptions)
    dial(endpoint, this.dialOptions).then(
      (socket) => onCreated?.(null, socket),
      // Node's types require a connection along with the error, but Node reads only the error.
      (error: unknown) => onCreated?.(toError(error), undefined as unknown as Duplex),
    )
    return undefined
  }
}
