import { createServer } from 'node:http'
import { describeError, toError } from '#std/errors.ts'
import type { ClientLogger, ListenOptions } from './connect/connect-options.ts'
import { toRequestListener } from './fetch-handler.ts'
import type { ErrorHandler, FetchHandler } from './fetch-handler.ts'
import { listen } from './listen.ts'
import type { Listener } from './listener.ts'
import { wrapUserLogger } from './user-logger.ts'

/** Options for `serve`. */
export interface ServeOptions extends ListenOptions {
  /**
   * Called when a handler throws or its response body fails. Default: the error and its stack trace
   * are written to the logger, or to stderr if there is none.
   */
  readonly onError?: ErrorHandler | undefined
}

/**
 * Registers `endpoint` and serves its requests with a fetch handler, either your own function or a
 * framework's. Resolves and rejects like `listen`.
 *
 *     await serve('my-endpoint', (request) => new Response(`you asked for ${request.url}`))
 */
export async function serve(
  endpoint: string,
  handler: FetchHandler,
  options: ServeOptions = {},
): Promise<Listener> {
  const { onError = createErrorLogger(endpoint, wrapUserLogger(options.logger)) } = options
  // Disable the request timeout to allow long uploads. The node enforces its own.
  const server = createServer({ requestTimeout: 0 }, toRequestListener(handler, onError))
  const listener = await listen(endpoint, options)
  return listener.serve(server)
}

function createErrorLogger(endpoint: string, logger: ClientLogger | undefined): ErrorHandler {
  return (error, { method, url }) => {
    // Omit the query string, which may contain secrets.
    const request = `${method} ${new URL(url).pathname}`
    const { stack } = toError(error)
    if (logger === undefined) {
      process.stderr.write(`piko: ${endpoint}: ${request}: the handler failed: ${stack}\n`)
    } else {
      const fields = { 'endpoint-id': endpoint, request, reason: describeError(error), stack }
      logger.error('request handler failed', fields)
    }
  }
}
