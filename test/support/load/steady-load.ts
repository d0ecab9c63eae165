/** Asks an endpoint; resolves with the answer's status and text. */
export async function fetchStatusAndBody(proxyPort: number, endpoint: string, path = '/') {
  const headers = { 'x-piko-endpoint': endpoint }
  const response = await fetch(`http://127.0.0.1:${proxyPort}${path}`, { headers })
  return `${response.status} ${await response.text()}`
}

/** How many requests a load has at least. */
const REQUESTS_MIN = 200

/** Asks without a pause, several at a time, until it is told to stop; then says what it got. */
export function startLoad(
  proxyPort: number,
  endpoint: string,
): () => Promise<ReadonlyMap<string, number>> {
  const answers = new Map<string, number>()
  const stopping = new AbortController()
  let count = 0
  const client = async (): Promise<void> => {
    while (!stopping.signal.aborted || count < REQUESTS_MIN) {
      count += 1
      const answer = await fetchStatusAndBody(proxyPort, endpoint).catch(
        (error: Error) => error.message,
      )
      answers.set(answer, (answers.get(answer) ?? 0) + 1)
    }
  }
  const clients = Promise.all(Array.from({ length: 8 }, client))
  return async () => {
    stopping.abort()
    await clients
    return answers
  }
}
