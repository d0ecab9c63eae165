import { Agent } from 'node:http'
import { send } from '../http/http-client.ts'

/** Sends a GET to an endpoint, and resolves with the status and body as one string. */
export async function fetchStatusAndBody(proxyPort: number, endpoint: string, path = '/') {
  const headers = { 'x-piko-endpoint': endpoint }
  const response = await fetch(`http://127.0.0.1:${proxyPort}${path}`, { headers })
  return `${response.status} ${await response.text()}`
}

/** The minimum number of requests that `startLoad` sends. */
const REQUESTS_MIN = 200

/**
 * Sends requests back to back from several clients. The returned function stops them, and resolves
 * with the count of each distinct response.
 *
 * Each client keeps one connection busy. The pool of `fetch` also holds spare connections, and may
 * reuse one just as a draining server closes it for being idle (RFC 9112 §9.5).
 */
export function startLoad(
  proxyPort: number,
  endpoint: string,
): () => Promise<ReadonlyMap<string, number>> {
  const answers = new Map<string, number>()
  const stopping = new AbortController()
  let count = 0
  const client = async (): Promise<void> => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const options = { agent, headers: { 'x-piko-endpoint': endpoint } }
    while (!stopping.signal.aborted || count < REQUESTS_MIN) {
      count += 1
      const answer = await send({ host: '127.0.0.1', port: proxyPort }, options).then(
        ({ status, body }) => `${status} ${body.toString()}`,
        (error: Error) => error.message,
      )
      answers.set(answer, (answers.get(answer) ?? 0) + 1)
    }
    agent.destroy()
  }
  const clients = Promise.all(Array.from({ length: 8 }, client))
  return async () => {
    stopping.abort()
    await clients
    return answers
  }
}
