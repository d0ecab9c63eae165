import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { basic, HTPASSWD } from '../../support/auth/htpasswd.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startAgent, startAgentOf, startServer } from '../../support/piko/piko.ts'

test('basic auth accepts the users in an htpasswd file, and picks up changes to the file', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'piko-users-'))
  const [users, config] = [join(folder, 'htpasswd'), join(folder, 'server.yaml')]
  writeFileSync(users, `${HTPASSWD.ann}\n${HTPASSWD.old}\n`)
  const access = [{ endpoint: '*', allow: ['basic'], users_file: users }]
  writeFileSync(config, JSON.stringify({ proxy: { access } }))
  const node = await startNodeProcess('n1', ['--config.path', config])
  const service = await HttpService.start(({ headers }, response) => {
    response.end(JSON.stringify([headers['x-forwarded-user'], headers.authorization]))
  })
  onTestFinished(async () => service.close())
  await startAgent(node.upstream, service)
  await node.program.line(/"upstream connected"/)
  await node.program.line(/line 2 is not a user name and a bcrypt hash/)
  const status = async (user: string, password: string) =>
    (await send(node.proxy, { headers: basic(user, password) })).status

  const asked = await send(node.proxy)
  expect(asked.status).toBe(401)
  expect(asked.headers['www-authenticate']).toBe('Basic realm="piko", charset="UTF-8"')
  const admitted = await send(node.proxy, { headers: basic('ann', 'pass:wört') })
  expect(String(admitted.body)).toBe('["ann",null]')
  expect(await status('ann', 'secret')).toBe(401)
  expect(await status('old', 'secret')).toBe(401)

  writeFileSync(users, HTPASSWD.bob)
  await expect.poll(async () => status('bob', 'secret')).toBe(200)
  expect(await status('ann', 'pass:wört')).toBe(401)
  rmSync(users)
  await expect.poll(async () => status('bob', 'secret')).toBe(503)
})

test('behind a trusted proxy, only the client that guesses passwords is rate-limited', async () => {
  const users = join(mkdtempSync(join(tmpdir(), 'piko-users-')), 'htpasswd')
  // The first hash has a cost of 12, and no known password.
  writeFileSync(users, `slow:$2y$12$${'.'.repeat(53)}\n${HTPASSWD.bob}\n`)
  const access = [{ endpoint: '*', allow: ['basic'], users_file: users }]
  const node = await startServer(
    [],
    JSON.stringify({ proxy: { access, trusted_proxies: ['127.0.0.1'] } }),
  )
  const status = async (client, user, password) => {
    const headers = { ...basic(user, password), 'x-forwarded-for': client }
    return (await send(node.addresses.proxy, { headers })).status
  }
  const guess = async (_, i) => status(`2001:db8::${i + 1}`, 'slow', `guess ${i}`)
  expect(new Set(await Promise.all(Array.from({ length: 60 }, guess)))).toEqual(new Set([401, 429]))
  // Admitted: the endpoint has no agent.
  expect(await status('2001:db8:0:1::1', 'bob', 'secret')).toBe(502)
})

test("after a listener's password, an application can send its own Authorization", async () => {
  const { proxy, upstream } = (await startServer()).addresses
  const service = await HttpService.start(({ headers }, response) => {
    response.writeHead(200, { 'cache-control': 'public, max-age=60', 'set-cookie': 'app=1' })
    response.end(JSON.stringify({ authorization: headers.authorization, cookie: headers.cookie }))
  })
  onTestFinished(async () => service.close())
  await startAgentOf(upstream, service, { endpointIds: ['web'], settings: { password: 'secret' } })
  const ask = async (headers) => send(proxy, { headers: { ...headers, 'x-piko-endpoint': 'web' } })
  const first = await ask(basic('ann', 'secret'))
  expect(first.headers['cache-control']).toBe('private, max-age=60')
  const cookie = first.headers['set-cookie'].map((line) => line.split(';')[0]).join('; ')
  for (const own of [{ authorization: 'Bearer app' }, basic('app', 'own'), {}]) {
    expect((await ask(own)).status).toBe(401)
    const { body, headers } = await ask({ ...own, cookie })
    expect(JSON.parse(body)).toEqual({ ...own, cookie: 'app=1' })
    expect(headers['cache-control']).toBe('private, max-age=60')
  }
  expect(String((await ask({ ...basic('ann', 'secret'), cookie })).body)).toBe('{"cookie":"app=1"}')
})
