import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '../support/http-service.ts'
import { pageProgram } from '../support/page-program.ts'
import { Recipe, urlOf } from '../support/recipe.ts'
import { BUNDLE, RunningProgram } from '../support/running-program.ts'

/** What pasting byoc.md does not show: the guards of its control plane. */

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

  const service = await HttpService.start(({ url }, response) => void response.end(`at ${url}`))
  onTestFinished(async () => service.close())
  recipe.replace(' 8080 ', ` ${service.port} `)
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
