import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { dial } from '#sdk/index.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ENDPOINT, startNetworkAgent, startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

const REVOKED = 'connection ended: its target is no longer allowed'
const EXPIRED_ENTRY = '127.0.0.1:*@2001-01-31T18:00:00Z'

async function startTarget() {
  const web = await HttpService.start((_, response) => response.end('hello'))
  onTestFinished(async () => web.close())
  return `127.0.0.1:${web.port}`
}

/** Starts a network with an entry that expires in 40 days, which is too long for one timer. */
async function startSite() {
  const [node, kept, target] = await Promise.all([startServer(), startTarget(), startTarget()])
  const { proxy, upstream } = node.addresses
  const expiry = new Date(Date.now() + 40 * 86_400_000)
  const entry = `127.0.0.1:*@${expiry.toISOString()}`
  const { log } = await startNetworkAgent(upstream, [kept, entry, EXPIRED_ENTRY])
  const api = new ApiClient(node)
  await api.get('putService', {
    params: { id: 'web' },
    body: { via: ENDPOINT, target, protocol: 'http' },
  })
  const get = async () => (await send(proxy, { headers: { 'x-piko-endpoint': 'web' } })).status
  await expect.poll(get).toBe(200)
  const open = async (address) =>
    dial(ENDPOINT, { url: `http://127.0.0.1:${proxy.port}`, target: address })
  const jumpClock = () => {
    const clock = vi.spyOn(Date, 'now').mockReturnValue(expiry.getTime())
    onTestFinished(() => clock.mockRestore())
  }
  return { api, log, kept, target, entry, get, open, jumpClock }
}

test('an expiry closes the open and pooled connections that no other entry allows', async () => {
  const { api, log, kept, target, entry, open, jumpClock } = await startSite()
  const getAllowlist = async () =>
    (await api.get('getEndpoint', { params: { id: ENDPOINT } })).network.allow
  expect(new Set(await getAllowlist())).toEqual(new Set([kept, entry]))
  const [keptSocket, socket] = await Promise.all([open(kept), open(target)])
  jumpClock()
  await expect(text(socket)).rejects.toMatchObject({ cause: { reason: 'target-denied' } })
  expect(log.fieldsOf(REVOKED)).toMatchObject([{ caller: 'service web' }, { caller: '127.0.0.1' }])
  expect(log.fieldsOf('allowlist entry expired')).toMatchObject([
    { entry: EXPIRED_ENTRY },
    { entry },
  ])
  expect(await getAllowlist()).toEqual([kept])
  keptSocket.write('GET / HTTP/1.0\r\n\r\n')
  expect(await text(keptSocket)).toMatch(/hello$/)
})

test('an expiry denies new traffic without waiting for a timer', async () => {
  const { target, get, open, jumpClock } = await startSite()
  jumpClock()
  expect(await get()).toBe(403)
  await expect(open(target)).rejects.toMatchObject({ status: 403 })
})

test('piko token create: rejects a target with an expiry', async () => {
  const { stderr } = await runPiko(['token', 'create', '--connect=a', `--targets=${EXPIRED_ENTRY}`])
  expect(stderr).toContain('cannot expire individually')
})
