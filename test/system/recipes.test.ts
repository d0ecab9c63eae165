import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '../support/http-service.ts'
import { pageProgram } from '../support/page-program.ts'
import { Recipe, urlOf } from '../support/recipe.ts'
import { BUNDLE, RunningProgram } from '../support/running-program.ts'
import { TestReceiver } from '../support/webhook-receiver.ts'

/** The recipes of docs/manage, with their own files, commands and programs. */

/** Starts the service of the recipe, which the page has at port 8080. */
async function startService(recipe: Recipe): Promise<void> {
  const service = await HttpService.start(({ url }, response) => void response.end(`at ${url}`))
  onTestFinished(async () => service.close())
  recipe.replace(' 8080 ', ` ${service.port} `)
}

test('fleet.md: devices have tokens, a webhook tells of them, a lost one is shut out', async () => {
  const recipe = new Recipe('docs/manage/fleet.md')
  const receiver = await TestReceiver.start()
  recipe.replace('https://ops.example.com', `http://127.0.0.1:${receiver.port}`)
  recipe.replace('${WEBHOOK_SECRET}', receiver.secret)
  recipe.replace('settle: 1m', 'settle: 1s')
  await recipe.run('piko key generate')
  const node = await recipe.startNode()
  const admin = ['--server.url', urlOf(node, 'admin')]
  const create = 'piko token create --key-file signing.pem --sub '
  for (const subject of ['device-17', 'support', 'operator']) await recipe.run(create + subject)
  recipe.write('device.token', recipe.read('device-17.token'))

  await startService(recipe)
  const agent = recipe.begin('piko agent http device-17')
  await receiver.event(({ type }) => type === 'endpoint.online')
  const ask = async (token: string): Promise<number> => {
    const authorization = `Bearer ${recipe.read(token)}`
    const headers = { 'x-piko-endpoint': 'device-17', authorization }
    return (await fetch(urlOf(node, 'proxy'), { headers })).status
  }
  expect(await ask('support.token')).toBe(200)
  expect(await ask('device-17.token')).toBe(401)
  expect(await recipe.run('piko status endpoints', admin)).toMatch(/^device-17 .*online/m)
  expect(await recipe.run('piko status tunnels', admin)).toMatch(/ device-17 /)

  await recipe.run('piko admin revoke', admin)
  await agent.line(/revoked token/)
  await receiver.event(({ type }) => type === 'endpoint.offline')
  expect(receiver.summary).toEqual(['endpoint.online device-17', 'endpoint.offline device-17'])
})

test('byoc.md: the control plane invites a customer, sees it and asks its service', async () => {
  const page = 'docs/manage/byoc.md'
  const recipe = new Recipe(page)
  await recipe.run('piko key generate')
  const node = await recipe.startNode()
  const program = new RunningProgram([pageProgram(page, 'control-plane.mjs')], {
    SIGNING_KEY: `${recipe.folder}/signing.pem`,
    PROXY_URL: urlOf(node, 'proxy'),
    ADMIN_URL: urlOf(node, 'admin'),
    PORT: '0',
  })
  const [, port] = await program.line(/listening on port (\d+)/)
  const ask = async (path: string, method = 'GET') => {
    const response = await fetch(`http://127.0.0.1:${port}/customers/${path}`, { method })
    return `${response.status} ${await response.text()}`
  }
  expect(await ask('acme')).toBe('200 {"state":"unknown"}')
  const [, token = ''] = (await ask('acme', 'POST')).split(' ')
  recipe.write('acme.token', token)

  await startService(recipe)
  recipe.begin('piko agent http acme')
  await expect.poll(async () => ask('acme')).toMatch(/"state":"online"/)
  expect(await ask('acme/reports/today')).toBe('200 at /reports/today')
  expect(await ask('other/reports/today')).toMatch(/^502 /)

  // Neither a path nor a redirect leads the control plane's token to another host.
  let strayCount = 0
  const stranger = await HttpService.start((_, response) => void response.end(`${++strayCount}`))
  const redirecting = await HttpService.start((_, response) => {
    response.writeHead(302, { location: `http://127.0.0.1:${stranger.port}/` }).end()
  })
  onTestFinished(async () => void (await Promise.all([stranger.close(), redirecting.close()])))
  const path = `//127.0.0.1:${stranger.port}/x`
  expect(await ask(`acme${path}`)).toBe(`200 at ${path}`)
  const [, invited = ''] = (await ask('globex', 'POST')).split(' ')
  const connect = [`--connect.url=${urlOf(node, 'upstream')}`, `--connect.token=${invited}`]
  void new RunningProgram([BUNDLE, 'agent', 'http', 'globex', `${redirecting.port}`, ...connect])
  await expect.poll(async () => ask('globex/')).toBe('302 ')
  expect(strayCount).toBe(0)

  // The token of a customer is for its own endpoint only.
  recipe.replace('http acme ', 'http other ')
  await recipe.begin('piko agent http acme').line(/endpoint not permitted/)
})
