import { onTestFinished } from 'vitest'
import { listen, serve } from '#sdk/index.ts'
import type { FetchHandler, ListenOptions, Listener, ServeOptions } from '#sdk/index.ts'
import { ENDPOINT, startServer } from './piko.ts'
import type { RunningServer } from './piko.ts'

/** Starts a node for SDK programs, and returns the URLs that they connect to. */
export async function startNode(flags: readonly string[] = [], yaml = '') {
  const node = await startServer(flags, yaml)
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  const dialUrl = `http://127.0.0.1:${node.addresses.proxy.port}`
  return { node, url, dialUrl }
}

/** Starts a listener. Closed after the test. */
export async function startListener(url: string, options: ListenOptions = {}): Promise<Listener> {
  return listenOn(ENDPOINT, { url, ...options })
}

/** Starts a listener for any endpoint. Closed after the test. */
export async function listenOn(endpointId: string, options: ListenOptions): Promise<Listener> {
  return closeAfterTest(await listen(endpointId, options))
}

/** Serves the endpoint with a fetch handler. Closed after the test. */
export async function startServing(
  url: string,
  handler: FetchHandler,
  options: ServeOptions = {},
): Promise<Listener> {
  return closeAfterTest(await serve(ENDPOINT, handler, { url, ...options }))
}

/** Sends a request for a path to the endpoint. */
export async function fetchEndpoint(
  node: RunningServer,
  path = '/',
  init: RequestInit = {},
): Promise<Response> {
  const headers = new Headers(init.headers)
  headers.set('x-piko-endpoint', ENDPOINT)
  const url = `http://127.0.0.1:${node.addresses.proxy.port}${path}`
  return fetch(url, { ...init, headers })
}

function closeAfterTest(listener: Listener): Listener {
  onTestFinished(async () => listener.shutdown())
  return listener
}
