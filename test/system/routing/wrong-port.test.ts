import { expect, test } from 'vitest'
import type { ServerAddresses } from '#server/server.ts'
import { dialPort, startAgent, startServer } from '../../support/piko/piko.ts'
import { startForward } from '../../support/piko/tcp.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

type Port = keyof ServerAddresses

/** The reason that an agent logs when its URL leads to this port of a node. */
async function agentAt(port: Port, flags: readonly string[] = []): Promise<string> {
  const { addresses } = await startServer(flags)
  const { log } = await startAgent(addresses[port], { port: 9 })
  const { reason } = await log.entry('refused by the server; giving up', () => true)
  return String(reason).replace(/^127\.0\.0\.1:\d+/, 'HOST')
}

/** The reason that a forward logs at its first connection. */
async function forwardTo(port: Port): Promise<string> {
  const { addresses } = await startServer()
  const { address, log } = await startForward(addresses[port])
  await (await dialPort(address)).ending()
  const { reason } = await log.entry('failed to dial endpoint', () => true)
  return String(reason).replace(/^127\.0\.0\.1:\d+/, 'HOST')
}

/** The error output of a command that reads from an admin port. */
async function statusOf(
  port: Port,
  command: readonly string[],
  flags: readonly string[] = [],
): Promise<string> {
  const { addresses } = await startServer(flags)
  const url = `http://127.0.0.1:${addresses[port].port}`
  const { code, stderr } = await runPiko([...command, '--server.url', url])
  expect(code).toBe(1)
  return stderr.replace(url, 'URL')
}

test.each(['proxy', 'admin', 'gossip'] as const)(
  'an agent pointed at the %s port logs which port it reached and which setting to change',
  async (port) => {
    expect(await agentAt(port)).toBe(
      `HOST is the ${port} port of a Piko node; ` +
        'change the URL (connect.url) to its upstream port (8001 by default)' +
        (port === 'proxy' ? ', or to the host of its upstream.public_url' : ''),
    )
  },
)

test('an agent also recognises the gossip port of a cluster that has a secret', async () => {
  const secret = 'a cluster secret of at least 32 bytes'
  expect(await agentAt('gossip', ['--cluster.secret', secret])).toMatch(/^HOST is the gossip port/)
})

test.each(['upstream', 'admin', 'gossip'] as const)(
  'piko forward pointed at the %s port logs which port it reached and which setting to change',
  async (port) => {
    expect(await forwardTo(port)).toBe(
      `HOST is the ${port} port of a Piko node; ` +
        'change the URL (connect.url) to its proxy port (8000 by default)',
    )
  },
)

test.each(['proxy', 'upstream', 'gossip'] as const)(
  'piko status and piko health pointed at the %s port print which port they reached',
  async (port) => {
    const reason =
      `URL is the ${port} port of a Piko node; ` +
      'set --server.url to its admin port (8002 by default)\n'
    expect(await statusOf(port, ['health'])).toBe(`piko: ${reason}`)
    expect(await statusOf(port, ['status', 'gossip', 'nodes'])).toBe(
      `piko: failed to get gossip nodes: request: ${reason}`,
    )
  },
)

test('a proxy port that requires a token is reported as the wrong port, not as a token error', async () => {
  const keyed = ['--proxy.auth.hmac-secret-key', 'k'.repeat(32)]
  expect(await agentAt('proxy', keyed)).toMatch(/^HOST is the proxy port/)
  for (const command of [['health'], ['endpoint', 'list'], ['node', 'drain', 'n1']]) {
    expect(await statusOf('proxy', command, keyed)).toContain('URL is the proxy port')
  }
})
