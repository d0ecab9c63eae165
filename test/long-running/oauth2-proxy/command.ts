import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { decodeJwt } from 'jose'
import type { Page } from 'playwright-core'
import { whyNoChromium } from '../../support/pages/browser.ts'
import { type CampaignCommand, UsageError } from '../command.ts'
import { type Check, runChecks } from '../guide-trial.ts'
import { type GuideSetup, startGuideSetup } from './guide-setup.ts'

const WIKI = 'https://wiki.piko.example.com'
const AUTH = 'https://auth.piko.example.com'

/** The names in which oauth2-proxy, Authelia and authentik tell a service who calls. */
const IDENTITY = [
  ...['x-forwarded-', 'x-auth-request-', 'remote-'].flatMap((prefix) =>
    ['user', 'email', 'groups'].map((name) => prefix + name),
  ),
  ...['username', 'email', 'groups'].map((name) => `x-authentik-${name}`),
  'x-auth-request-preferred-username',
  'x-auth-request-access-token',
]

const CHECKS: Record<string, Check<GuideSetup>> = {
  async 'a login leads back to the page, and the service gets the name'(page) {
    const seen = await logIn(page, 'alice', '/a/b?c=d&e=f')
    assert.equal(page.url(), `${WIKI}/a/b?c=d&e=f`)
    assert.equal(seen['x-forwarded-user'], 'alice')
    assert.equal(seen['x-forwarded-email'], 'alice@example.com')
    assert.equal(seen['x-forwarded-groups'], 'ops,staff')
  },

  async 'a login survives one that begins in a second tab'(page) {
    await page.goto(WIKI)
    await (await page.context().newPage()).goto(`${WIKI}/second`)
    assert.equal((await submit(page, 'alice'))['x-forwarded-user'], 'alice')
  },

  async 'a user outside the group is refused'(page, { service }) {
    const before = service.requests.length
    await page.goto(WIKI)
    await enter(page, 'bob')
    assert.equal((await page.reload())?.status(), 403)
    assert.equal(service.requests.length, before)
  },

  async 'a user with 150 groups logs in'(page, setup) {
    return logInWithGroups(page, setup, 150)
  },

  async 'a user with 500 groups logs in'(page, setup) {
    return logInWithGroups(page, setup, 500)
  },

  async 'a WebSocket opens with a session, and not without one'(page) {
    await logIn(page, 'alice')
    assert.equal((await overWebSocket(page))?.['x-forwarded-user'], 'alice')
    await page.context().clearCookies()
    assert.equal(await overWebSocket(page), undefined)
  },

  async 'forged headers admit nobody, and do not reach the service'(page, { provider }) {
    const names = IDENTITY.flatMap((name) => [name, name.replaceAll('-', '_')])
    await page.setExtraHTTPHeaders(Object.fromEntries(names.map((name) => [name, 'forged,ops'])))
    await page.goto(WIKI)
    assert.equal(new URL(page.url()).origin, provider.issuer)
    const seen = await submit(page, 'alice')
    assert.deepEqual(
      names.filter((name) => seen[name]?.includes('forged')),
      [],
    )
    assert.equal(seen['x-forwarded-user'], 'alice')
    return `${names.length} spellings`
  },

  async "forward_headers passes the user's tokens on, in place of the client's"(page, setup) {
    await logIn(page, 'alice')
    const forged = { authorization: 'Bearer forged', 'x-auth-request-access-token': 'forged' }
    await page.setExtraHTTPHeaders(forged)
    const overHttp = (await (await page.reload())?.json()) as Seen
    for (const seen of [overHttp, await overWebSocket(page)]) {
      const { sub, aud } = decodeJwt(seen?.['authorization']?.replace('Bearer ', '') ?? '')
      assert.deepEqual([sub, aud], ['alice', 'oauth2-proxy'])
      const headers = { authorization: `Bearer ${seen?.['x-auth-request-access-token']}` }
      const userinfo = await fetch(`${setup.provider.issuer}/me`, { headers })
      assert.equal((await userinfo.json()).sub, 'alice')
      assert.equal(seen?.['x-auth-request-user'], undefined)
    }
  },

  async 'only /oauth2 of oauth2-proxy is public'(page) {
    await logIn(page, 'alice')
    assert.equal((await page.goto(AUTH))?.status(), 403)
  },

  async 'a sign-out removes every part of the cookie'(page, setup) {
    await logInWithGroups(page, setup, 150)
    // Otherwise the provider logs the user in again at once.
    await page.context().clearCookies({ domain: '127.0.0.1' })
    await page.goto(`${AUTH}/oauth2/sign_out?rd=${encodeURIComponent(WIKI)}`)
    assert.deepEqual(await sessionCookies(page), [])
    assert.equal(new URL(page.url()).origin, setup.provider.issuer)
  },
}

export const OAUTH2_PROXY: CampaignCommand = {
  name: 'oauth2-proxy',
  summary: "Logs in with Chromium at a real oauth2-proxy, by the guide's settings.",
  flags: { program: { value: 'path', help: 'oauth2-proxy', default: 'oauth2-proxy' } },
  findMissingPrerequisite: whyNoChromium,
  async run(flags) {
    const program = flags.text('program') as string
    if (spawnSync(program, ['--version']).status !== 0) {
      throw new UsageError(`${program} does not run: put it in PATH, or name it with --program`)
    }
    return runChecks(async () => startGuideSetup(program), CHECKS)
  },
}

type Seen = Record<string, string | undefined>

/** Resolves with the headers that the service got. */
async function logIn(page: Page, user: string, path = '/'): Promise<Seen> {
  await page.goto(WIKI + path)
  return submit(page, user)
}

async function submit(page: Page, user: string): Promise<Seen> {
  await enter(page, user)
  const text = await page.locator('body').innerText()
  assert.ok(text.startsWith('{"'), `not the service's page: ${text.slice(0, 300)}`)
  return JSON.parse(text) as Seen
}

/** Fills in the provider's form, and waits until the browser is back. */
async function enter(page: Page, user: string): Promise<void> {
  await page.getByLabel('User').fill(user)
  await page.getByRole('button').click()
  await page.waitForURL(({ hostname }) => hostname.endsWith('.piko.example.com'))
}

/** Random names, like Entra's: oauth2-proxy compresses its cookie. The rule's group comes last. */
async function logInWithGroups(page: Page, setup: GuideSetup, count: number): Promise<string> {
  const groups = [...Array.from({ length: count - 1 }, () => randomUUID()), 'ops']
  setup.provider.users['carol'] = { email: 'carol@example.com', email_verified: true, groups }
  const seen = await logIn(page, 'carol')
  assert.equal(seen['x-forwarded-user'], 'carol')
  assert.equal((await overWebSocket(page))?.['x-forwarded-user'], 'carol')
  const cookies = await sessionCookies(page)
  assert.ok(cookies.length > 1, 'the cookie is split')
  return `${cookies.length} cookies, ${seen['cookie']?.length} bytes`
}

async function sessionCookies(page: Page): Promise<string[]> {
  const names = (await page.context().cookies(WIKI)).map(({ name }) => name)
  return names.filter((name) => /^_oauth2_proxy(_\d+)?$/.test(name))
}

/** The headers that the service got with a WebSocket of the page; undefined if it did not open. */
async function overWebSocket(page: Page): Promise<Seen | undefined> {
  return page.evaluate(`new Promise((resolve) => {
    const socket = new WebSocket('wss://' + location.host + '/socket')
    socket.onopen = () => socket.send('who')
    socket.onmessage = ({ data }) => resolve(JSON.parse(data))
    socket.onclose = () => resolve(undefined)
  })`)
}
