import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { run } from '../run.ts'

/** Starts a port that responds to these paths with these statuses. */
async function port(statuses: Readonly<Record<string, number>>): Promise<string> {
  const server = createServer(({ url = '' }, response) => {
    response.writeHead(statuses[url] ?? 404).end()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function health(...flags: readonly string[]) {
  let output = ''
  const note = (text: string): void => void (output += text)
  const code = await run(['health', ...flags], { env: {}, print: note, warn: note })
  return { code, output }
}

test('health: a 200 response is reported as healthy in both the exit code and the output', async () => {
  const url = await port({ '/health': 200, '/ready': 503 })
  expect(await health('--server.url', url)).toEqual({ code: 0, output: `${url} is healthy\n` })
})

test('health: --ready checks readiness', async () => {
  const url = await port({ '/health': 200, '/ready': 503 })
  expect(await health('--server.url', url, '--ready')).toEqual({
    code: 1,
    output: `piko: ${url} is not ready: status 503\n`,
  })
})

test('health: a port with no health route is unhealthy', async () => {
  const url = await port({})
  expect((await health('--server.url', url)).code).toBe(1)
})

test('health: "connection refused" is a failure unless --optional is set', async () => {
  const url = 'http://127.0.0.1:1'
  const refused = await health('--server.url', url)
  expect(refused.code).toBe(1)
  expect(refused.output).toContain(`connection refused at ${url}`)
  expect((await health('--server.url', url, '--optional')).code).toBe(0)
})

test('health: a port that times out is unhealthy', async () => {
  const server = createServer(() => {})
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { code, output } = await health('--server.url', url, '--timeout', '50ms')
  expect([code, output]).toEqual([1, `piko: ${url} did not respond within 50ms\n`])
})
