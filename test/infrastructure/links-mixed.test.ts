import { expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { startNodeProcess } from '../support/piko/cluster.ts'
import { send } from '../support/http/http-client.ts'
import { linkToken } from '../support/auth/share-links.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Share links go to untrusted users, so the previous release must reject them as tokens. */

skipTestsIf(whyNoPreviousRelease())

const PORTS = ['proxy', 'upstream', 'admin']

async function handshake({ port }, path, headers) {
  const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`, { headers })
  return new Promise((resolve, reject) => {
    socket.on('open', () => resolve(101)).on('error', reject)
    socket.on('unexpected-response', (_, { statusCode }) => resolve(statusCode))
  }).finally(() => socket.terminate())
}

test.each(PREVIOUS_RELEASES)(
  "$version rejects a share link's token as a bearer token on every port",
  async ({ commit }) => {
    const build = await buildRelease(commit)
    const key = makeSigningKey('HS256')
    const flags = PORTS.map((port) => `--${port}.auth.hmac-secret-key=${key.verifier}`)
    const { proxy, upstream, admin } = await startNodeProcess('n1', flags, build.program)
    const statuses = async (token) => {
      const headers = { authorization: `Bearer ${token}` }
      return [
        (await send(proxy, { headers: { ...headers, 'x-piko-endpoint': 'shop' } })).status,
        await handshake(proxy, '/_piko/v1/tcp/shop', headers),
        await handshake(upstream, '/piko/v1/upstream/shop', headers),
        (await send(admin, { path: '/status/cluster/nodes', headers })).status,
      ]
    }
    const ordinary = await signToken(key, { piko: { endpoints: ['shop'], admin: 'read' } })
    expect(await statuses(await linkToken(key, 'shop.piko.test'))).toEqual([401, 401, 401, 401])
    const forTwo = await linkToken(key, 'shop.piko.test', { piko: { also_connect: ['api'] } })
    expect(await statuses(forTwo)).toEqual([401, 401, 401, 401])
    expect(await statuses(ordinary)).toEqual([502, 502, 101, 200])
  },
)
