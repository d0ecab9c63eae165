import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { expect, onTestFinished, test } from 'vitest'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'
import { startAgentOf } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { startNode } from '../../support/piko/sdk.ts'
import { TestCa } from '../../support/tls/certificates.ts'

const ADVICE = "load balancer's connection limit"
const SLOW = { tags: 'slow' }

/** Starts a node behind a load balancer that, like Envoy, queues connections beyond its limit. */
async function startBalancer(limit: number) {
  const { node } = await startNode()
  let count = 0
  const server = createServer((socket) => {
    count += 1
    if (count > limit) socket.on('error', () => {}).resume()
    else pipeline(socket, connect(node.addresses.upstream.port, '127.0.0.1'), socket, () => {})
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { host: '127.0.0.1', port: server.address().port }
}

test.for([0, 1])(
  'after a handshake timeout, an agent names the limit only if a tunnel works (%i do)',
  SLOW,
  async (limit) => {
    const options = { endpointIds: ['a', 'b'], flags: ['--connect.timeout=2s'] }
    const { log } = await startAgentOf(await startBalancer(limit), { port: 1 }, options)
    const { advice = '' } = await log.entry('disconnected', () => true)
    expect(advice.includes(ADVICE)).toBe(limit > 0)
  },
)

test.for([0, 2])(
  'cluster bench names the limit only if some upstreams connect (%i do)',
  SLOW,
  async (limit) => {
    const { port } = await startBalancer(limit)
    const flags = `--connect.timeout=2s --connect.upstream-url=http://127.0.0.1:${port}`
    const { code, stderr } = await runPiko(`cluster bench --upstreams=3 ${flags}`)
    expect([code, stderr.includes(ADVICE)]).toEqual([1, limit > 0])
    expect(stderr).toContain(limit > 0 ? 'only 2 of 3 upstreams' : 'cannot connect')
  },
)

/** Runs a benchmark of two endpoints against a node that requires TLS and a token. */
async function runSecureBench(endpoints: string[], ...flags: string[]) {
  const [ca, key] = [new TestCa(), makeSigningKey('ES256')]
  const files = ca.issue()
  const port = {
    tls: { cert: files.cert, key: files.key },
    auth: { ecdsa_public_key: key.verifier },
  }
  const { url, dialUrl } = await startNode([], JSON.stringify({ proxy: port, upstream: port }))
  return runPiko([
    ...'cluster bench --upstreams=2 --clients=2 --requests=4 --output=json'.split(' '),
    `--connect.upstream-url=${url.replace('http', 'https')}`,
    `--connect.proxy-url=${dialUrl.replace('http', 'https')}`,
    `--connect.token=${await signToken(key, { exp: secondsFromNow(600), piko: { endpoints } })}`,
    `--connect.tls.root-cas=${ca.cert}`,
    ...flags,
  ])
}

test.each([false, true])('cluster bench uses a token and a CA (HTTP/2: %s)', async (http2) => {
  const { stdout, stderr } = await runSecureBench(['bench-0', 'bench-1'], `--http2=${http2}`)
  expect(stderr).toBe('')
  expect(JSON.parse(stdout)).toMatchObject({ requests: 4, failed: 0 })
})

test('cluster bench does not blame the load balancer for a rejection by a node', async () => {
  const { stderr } = await runSecureBench(['bench-0'])
  expect(stderr).toContain('endpoint not permitted')
  expect(stderr).not.toContain(ADVICE)
})
