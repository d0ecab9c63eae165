import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { listen } from '#sdk/index.ts'
import { startCliLogin } from '../../support/auth/cli-login.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'

const STDIO = [BUNDLE, 'forward', 'alice--echo', '--stdio']
const failure = (text, code = 1) => ({ code, stdout: '', stderr: expect.stringContaining(text) })

async function revokeAlice(node) {
  expect(await runPiko(`token revoke --sub alice ${atNode(node)}`)).toMatchObject({ code: 0 })
}

test('the ID token replaces an opaque access token, but only if its audience matches', async () => {
  const { logIn, ageToken, openLogin, provider } = await startCliLogin({ audience: 'piko-cli' })
  const visit = async (link) => fetch(await provider.logIn(link, 'nobody'))
  expect(await logIn({ visit })).toEqual(failure('access_denied: no user nobody'))
  expect((await logIn()).stderr).toContain('ID token, because the access token is opaque')
  ageToken(61)
  expect(await openLogin().token()).toMatch(/^ey/)

  const other = await startCliLogin({ audience: 'other' })
  expect(await other.logIn()).toEqual(failure('the ID token is for "piko-cli"'))
  expect(other.openLogin()).toBeUndefined()
})

test('a login survives an outage and a killed process, until the provider ends it', async () => {
  const { logIn, ageToken, openLogin, readLogin, provider, env, countTokenRequests } =
    await startCliLogin()
  await logIn()
  const { token } = openLogin()
  const first = await token()
  provider.isDown = true
  ageToken(40)
  expect(await token()).toBe(first)
  ageToken(21)
  await expect(token()).rejects.toMatchObject({ code: 'token-failed', retryable: true })

  Object.assign(provider, { isDown: false, ignoresTokenRequests: true })
  const holder = new RunningProgram(STDIO, env)
  await eventually(() => expect(countTokenRequests()).toBe(2))
  provider.ignoresTokenRequests = false
  const waiters = Promise.all(Array.from({ length: 20 }, async () => openLogin().token()))
  await holder.stop('SIGKILL')
  expect([...new Set(await waiters)]).toEqual([readLogin().token])
  expect(countTokenRequests()).toBe(3)

  await provider.provider.RefreshToken.adapter.destroy(readLogin().oidc.refreshToken)
  ageToken(61)
  expect(await new RunningProgram(STDIO, env).ended).toMatchObject(failure('login has expired'))
})

test('a forwarded connection survives refreshes, and a revocation deletes the login', async () => {
  const { logIn, openLogin, readLogin, node, url, env, expireTokenIn } = await startCliLogin()
  await logIn()
  await expireTokenIn(5)
  const first = readLogin().token
  const listener = await listen('alice--echo', { url, token: openLogin().token })
  onTestFinished(async () => listener.close())
  listener.on('connection', (stream) => stream.on('error', () => {}).pipe(stream))
  const forward = new RunningProgram([BUNDLE, 'forward', 'alice--echo'], env)
  const port = Number((await forward.line(/"addr":"127.0.0.1:(\d+)"/))[1])
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  await eventually(() => expect(readLogin().token).not.toBe(first))
  await node.log.logged('upstream token renewed')
  socket.write('hi')
  expect(String(await once(socket, 'data'))).toBe('hi')
  expect(node.log.count('upstream disconnected')).toBe(0)

  await revokeAlice(node)
  connect(port, '127.0.0.1').on('error', () => {})
  await forward.line(/revoked token.*run piko login/)
  expect((await forward.ended).code).toBe(1)
  await eventually(() => expect(readLogin()).toBeUndefined())
})

test.each([
  ['is valid', 3_600],
  ['has expired', 1],
])('a revoked login is deleted, not refreshed, if its token %s', async (_name, lifetimeS) => {
  const { logIn, readLogin, node, url, env, countTokenRequests, expireTokenIn } =
    await startCliLogin()
  await logIn()
  await expireTokenIn(lifetimeS)
  await revokeAlice(node)
  const headers = { authorization: `Bearer ${readLogin().token}` }
  await eventually(async () => {
    const response = await fetch(`${url}/piko/v1/upstream/alice--echo`, { headers })
    expect(await response.text()).toContain(lifetimeS === 1 ? 'expired' : 'revoked')
  })
  expect(await new RunningProgram(STDIO, env).ended).toMatchObject(
    failure(lifetimeS === 1 ? 'revoked token; the saved login was deleted' : 'revoked token'),
  )
  expect(readLogin()).toBeUndefined()
  expect(countTokenRequests()).toBe(2)
})

test('only the short forms of forward use the login', async () => {
  const { logIn, openLogin, env } = await startCliLogin()
  expect(await runPiko('forward db', { env })).toEqual(failure('run piko login', 2))
  expect(await runPiko('forward db 1 --stdio', { env })).toEqual(failure('omit <addr>', 2))
  await logIn()
  const withToken = { env: { ...env, PIKO_TOKEN: 'own' } }
  expect(await runPiko('forward db', withToken)).toEqual(failure('overrides your login', 2))
  const released = new RunningProgram([BUNDLE, 'forward', 'tcp', '127.0.0.1:0', 'db'], env)
  await released.line(/"url":"http:\/\/localhost:8000/)

  const running = openLogin()
  await logIn()
  await running.discard()
  expect(openLogin()).toBeDefined()
  await runPiko('logout', { env })
  await expect(running.token()).rejects.toMatchObject({ code: 'unauthorized' })
})
