import type { RequestListener } from 'node:http'
import { gunzipSync } from 'node:zlib'
import { expect, onTestFinished, test, vi } from 'vitest'
import { startConnectProxy } from '../../test/support/connect-proxy.ts'
import { HttpService } from '../../test/support/http-service.ts'
import { CollectorClient } from './collector-client.ts'
import { readPartialSuccess } from './partial-success.ts'

async function send(respond: RequestListener, { host = '127.0.0.1', isCompressed = false } = {}) {
  const service = await HttpService.start(respond)
  onTestFinished(async () => service.close())
  const url = `http://${host}:${service.port}/v1/traces`
  const tls = { rootCas: '', cert: '', key: '' }
  const client = new CollectorClient({ url, headers: {}, isCompressed, tls }, undefined)
  onTestFinished(() => client.close())
  return client.send(Buffer.from('spans'), 60_000).catch(String)
}

const TAKEN = { rejected: 0, message: '' }

test.each([
  [[503, 200], {}, TAKEN],
  [[429, 202], { 'retry-after': '1' }, TAKEN],
  [[429], { 'retry-after': '3600' }, 'Error: the collector responds with status 429'],
  [[400], {}, 'Error: the collector responds with status 400'],
  [[500], {}, 'Error: the collector responds with status 500'],
])('CollectorClient: the statuses %j with %j give %j', async (statuses, fields, outcome) => {
  const left = [...statuses]
  const sent = await send((_request, response) => response.writeHead(left.shift()!, fields).end())
  expect([sent, left]).toEqual([outcome, []])
})

test('CollectorClient: it names itself, compresses, and takes the proxy', async () => {
  const proxy = await startConnectProxy()
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('HTTP_PROXY', proxy.url).stubEnv('NO_PROXY', '').stubEnv('no_proxy', '')
  const seen: unknown[] = []
  const respond: RequestListener = (request, response) => {
    request.once('data', (body) => {
      const { 'user-agent': name, 'content-encoding': encoding } = request.headers
      seen.push(name, encoding, String(gunzipSync(body)))
      response.end()
    })
  }
  expect(await send(respond, { host: 'collector.test', isCompressed: true })).toEqual(TAKEN)
  expect(seen).toEqual([expect.stringMatching(/^piko\//), 'gzip', 'spans'])
})

test.each([
  ['', 0, ''],
  ['0a00', 0, ''],
  ['0a0708ac0212026e6f', 300, 'no'],
  ['0a0412026869', 0, 'hi'],
  // Unknown fields of each wire type come first.
  ['100119000000000000000025000000002a01000a020805', 5, ''],
  ['0a0b08ffffffffffffffffff01', 0, ''],
  ['0a050805', 0, ''],
  ['7b7d', 0, ''],
])('readPartialSuccess: %j has %i rejected spans and the message %j', (hex, rejected, message) => {
  expect(readPartialSuccess(Buffer.from(hex, 'hex'))).toEqual({ rejected, message })
})
