import { createServer } from 'node:http'
import { describeError, toError } from '../std/errors.ts'
import type { ClientLogger, ListenOptions } from './connect/connect-options.ts'
import { requestListener } from './fetch-handler.ts'
import type { ErrorHandler, FetchHandler } from './fetch-handler.ts'
import { listen } from './listen.ts'
import type { Listener } from './listener.ts'
import { programLogger } from './program-logger.ts'

/** Options of `serve`. */
export interface ServeOptions extends ListenOptions {
  /**
   * Called when a handler fails, or the body of its response. Default: the error with its stack
   * goes to the logger, without one to stderr.
   */
  readonly onError?: ErrorHandler | undefined
}

/**
 * Registers `endpoint` and serves its requests with a fetch handler: a function, or that of a
 * framework. Resolves and rejects as `listen` does.
 *
 *     await serve('my-endpoint', (request) => new Response(`you asked for ${request.url}`))
 */
export async function serve(
  endpoint: string,
  handler: FetchHandler,
  options: ServeOptions = {},
): Promise<Listener> {
  const { onError = errorReport(endpoint, programLogger(options.logger)) } = options
  // No limit for long uploads: the node has its own.
  const server = createServer({ requestTimeout: 0 }, requestListener(handler, onError))
  const listener = await listen(endpoint, options)
  return listener.serve(server)
}

function errorReport(endpoint: string, logger: ClientLogger | undefined): ErrorHandler {
  return (error, { method, url }) => {
    // Without the query, which may contain secrets.
    const request = `${method} ${new URL(url).pathname}`
    const { stack } = toError(error)
    if (logger === undefined) {
      process.stderr.write(`piko: ${endpoint}: ${request}: the handler failed: ${stack}\n`)
    } else {
      const fields = { 'endpoint-id': endpoint, request, reason: describeError(error), stack }
      logger.error('the handler failed', fields)
    }
  }
}
