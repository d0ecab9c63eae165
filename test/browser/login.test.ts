import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { openPage, whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { ANY_USER, LoginFixture } from '../support/auth/login-fixture.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Logins in a real browser at a real provider. `PIKO_PICTURES=folder` saves what it sees. */

skipTestsIf(whyNoChromium())

async function sees(page: Page, heading: string): Promise<void> {
  await page.getByRole('heading', { name: heading, exact: true }).waitFor()
  const folder = process.env['PIKO_PICTURES']
  if (folder !== undefined) await page.screenshot({ path: `${folder}/${heading}.png` })
}

async function enter(page: Page, user: string): Promise<void> {
  await page.getByLabel('User').fill(user)
  await page.getByRole('button', { name: 'Continue' }).click()
}

/** Runs in the page. The socket stays in `globalThis.closing`. */
async function openWebSocket(url: string): Promise<string> {
  const socket = new WebSocket(url)
  globalThis.closing = new Promise((resolve) => socket.addEventListener('close', resolve))
  const opened = new Promise((resolve) => socket.addEventListener('open', resolve))
  return Promise.race([opened.then(() => 'open'), globalThis.closing.then(() => 'refused')])
}

test('login: a login started on one node completes on another, and the session survives replacing every node', async () => {
  const fixture = await LoginFixture.start()
  const page = await openPage()
  let node = await fixture.startNode()
  const replace = async () => {
    const old = node
    node = await fixture.startNode({
      flags: ['--cluster.join', formatHostPort(old.addresses.gossip)],
    })
    await old.stop()
  }
  const url = fixture.url('grafana', '/d/1?from=now')
  await page.goto(url)
  await replace()
  await enter(page, 'alice')
  await sees(page, 'Hello alice')
  expect(page.url()).toBe(url)
  expect(await page.evaluate('document.cookie')).toBe('')
  fixture.provider.isDown = true
  await replace()
  await page.reload()
  await sees(page, 'Hello alice')
  expect((await page.goto(fixture.url('wiki')))?.status()).toBe(503)
  await sees(page, 'Sign-in not available')
})

test('login: two tabs can log in concurrently, and abandoned attempts leave only one cookie', async () => {
  const fixture = await LoginFixture.start()
  await fixture.startNode()
  const first = await openPage()
  const tabs = [first, await first.context().newPage()]
  const urls = ['/one', '/two'].map((path) => fixture.url('wiki', path))
  await Promise.all(tabs.map(async (tab, i) => tab.goto(urls[i])))
  const abandoned = await first.context().newPage()
  for (let i = 0; i < 3; i++) await abandoned.goto(fixture.url('wiki'))
  const cookies = await first.context().cookies()
  expect(cookies.filter(({ name }) => name.includes('piko'))).toHaveLength(1)
  for (const tab of tabs) {
    await enter(tab, 'bob')
    await sees(tab, 'Hello bob')
  }
  expect(tabs.map((tab) => tab.url())).toEqual(urls)
})

test('login: denies a user in the wrong group and requests from a sibling endpoint; logout and revocation end the session', async () => {
  const fixture = await LoginFixture.start()
  const node = await fixture.startNode()
  const page = await openPage()
  const url = fixture.url('grafana', '/')
  await page.goto(url)
  await enter(page, 'bob')
  await sees(page, 'Access denied')
  expect(fixture.service.requests).toEqual([])
  await page.getByRole('link', { name: 'Sign out' }).click()
  await sees(page, 'Signed out')
  await page.getByRole('link', { name: 'Sign in again' }).click()
  await enter(page, 'alice')
  await sees(page, 'Hello alice')

  const sibling = await page.context().newPage()
  await sibling.goto(fixture.url('www'))
  const post = async (to) => {
    await fetch(to, { method: 'POST', mode: 'no-cors', credentials: 'include' }).catch(() => {})
  }
  await sibling.evaluate(post, `${url}sibling`)
  await page.evaluate(post, `${url}own`)
  const posts = fixture.service.requests.filter(({ method }) => method === 'POST')
  expect(posts.map((request) => request.url)).toEqual(['/own'])
  const webSocket = url.replace('http', 'ws')
  expect(await sibling.evaluate(openWebSocket, webSocket)).toBe('refused')
  expect(await page.evaluate(openWebSocket, webSocket)).toBe('open')

  await new ApiClient(node).call('revokeTokens', { body: { sub: 'alice' } })
  await page.evaluate('closing.then(() => true)')
  await page.reload()
  await enter(page, 'eve')
  await sees(page, 'Sign-in denied')
})

const WORKERS = {
  'forwards navigations': 'fetch(request)',
  'forwards navigations with options': "fetch(request, { cache: 'no-cache' })",
  'forwards navigations with other headers': "fetch(new Request(request, { headers: { a: 'b' } }))",
  'refetches navigations by URL': 'fetch(request.url)',
}

/** Alice is logged in to an app whose worker responds to navigations with `response`. */
async function openApp(response: string, access?: object[]) {
  const fixture = await LoginFixture.start()
  fixture.scripts.set(
    '/sw.js',
    `oninstall = () => skipWaiting()
    onfetch = (event) => {
      const { request } = event
      if (request.mode === 'navigate') event.respondWith(${response})
    }`,
  )
  await fixture.startNode({ access })
  const page = await openPage()
  await page.goto(fixture.url('wiki'))
  await enter(page, 'alice')
  await sees(page, 'Hello alice')
  await page.evaluate(`localStorage.draft = 'kept'
    navigator.serviceWorker.register('/sw.js')
    navigator.serviceWorker.ready.then(() => {})`)
  return { fixture, page }
}

test.each(Object.entries(WORKERS))(
  'login: an app whose service worker %s returns to its URL after login',
  async (_, response) => {
    // The worker stays in place, as its script needs no login.
    const { fixture, page } = await openApp(response, [
      { endpoint: 'wiki', path: '/sw.js', allow: ['public'] },
      { endpoint: 'wiki', allow: ['login'], claims: ANY_USER },
    ])
    await page.context().clearCookies()
    const url = fixture.url('wiki', '/page?a=%20b&c')
    await page.goto(url, { waitUntil: 'commit' })
    await enter(page, 'bob')
    await sees(page, 'Hello bob')
    expect(page.url()).toBe(url)
    expect(await page.evaluate('navigator.serviceWorker.controller !== null')).toBe(true)
  },
)

test('login: an app whose service worker serves every page returns to its URL after login and keeps localStorage', async () => {
  const shell = "new Response('<h1>Shell</h1>', { headers: { 'content-type': 'text/html' } })"
  const { fixture, page } = await openApp(shell)
  await page.context().clearCookies()
  const url = fixture.url('wiki', '/page#part')
  await page.goto(url, { waitUntil: 'commit' })
  await enter(page, 'bob')
  await sees(page, 'Hello bob')
  expect([page.url(), await page.evaluate('localStorage.draft')]).toEqual([url, 'kept'])
  await page.evaluate(`new Promise((resolve) => {
    navigator.serviceWorker.oncontrollerchange = () => resolve()
    navigator.serviceWorker.ready.then((registration) => registration.update())
  })`)
  await page.reload()
  await sees(page, 'Shell')

  // The worker swallows the hand-off of a login that has begun without it.
  await page.context().clearCookies()
  const refresh = await page.evaluate<string>(
    "fetch('/_piko/login?return=/next').then(({ headers }) => headers.get('refresh'))",
  )
  await page.goto(refresh.replace('0; url=', ''))
  await enter(page, 'alice')
  await sees(page, 'Hello alice')
  expect(page.url()).toBe(fixture.url('wiki', '/next'))
})

test('login: submitting a form without a session shows a page with a sign-in link', async () => {
  const { fixture, page } = await openApp('fetch(request)', [
    { endpoint: 'wiki', path: '/sw.js', allow: ['public'] },
    { endpoint: 'wiki', allow: ['login'], claims: ANY_USER },
  ])
  const url = fixture.url('wiki', '/edit?page=1')
  await page.goto(url)
  await page.context().clearCookies()
  expect(await page.evaluate("fetch('/api').then((response) => response.json())")).toEqual({
    error: 'login required',
    login_url: fixture.url('wiki', '/_piko/login'),
  })
  const stateOfNewWorker = `navigator.serviceWorker.register('/new/sw.js').then(({ installing }) =>
    new Promise((resolve) => (installing.onstatechange = () => resolve(installing.state))))`
  expect(await page.evaluate(stateOfNewWorker)).toBe('redundant')
  await page.setContent('<form method="post" action="/save"><button>Save</button></form>')
  await page.getByRole('button').click()
  await sees(page, 'Sign-in required')
  await page.getByRole('link', { name: 'Sign in' }).click()
  await enter(page, 'bob')
  await sees(page, 'Hello bob')
  expect(page.url()).toBe(url)
})

test('login: after logout, removing prompt and max_age from the IdP URL does not skip reauthentication', async () => {
  const fixture = await LoginFixture.start()
  await fixture.startNode()
  const page = await openPage()
  await page.goto(fixture.url('wiki'))
  await enter(page, 'alice')
  await sees(page, 'Hello alice')
  await page.goto(fixture.url('wiki', '/_piko/logout'))
  const asked = page.waitForRequest(/max_age/)
  await page.goto(fixture.url('wiki'))
  await page.goto((await asked).url().replaceAll(/&(prompt|max_age)=\w+/g, ''))
  await sees(page, 'Sign in again')
  expect(await page.locator('small').innerText()).toContain('auth_time')
  await page.getByRole('link', { name: 'Try again' }).click()
  await enter(page, 'bob')
  await sees(page, 'Hello bob')
})

test('admin.login: the dashboard signs in, returns to the requested page, and signs out', async () => {
  const fixture = await LoginFixture.start()
  await fixture.startNode({ admin: { login: fixture.adminLogin } })
  fixture.provider.users.carol = { groups: ['guests'] }
  const dashboard = await openDashboard(`${fixture.adminUrl}/ui/#/endpoints`)
  const { page } = dashboard
  const signIn = async (user: string) => {
    await page.getByRole('button', { name: 'Continue with single sign-on' }).click()
    await enter(page, user)
  }
  const signOut = async () => {
    await page.getByRole('link', { name: 'Sign out' }).click()
    await page.getByRole('link', { name: 'Sign in again' }).click()
  }
  await sees(page, 'Sign in')
  expect(await page.getByLabel('Token').count()).toBe(0)
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await signIn('alice')
  await page.getByRole('link', { name: 'grafana' }).waitFor()
  await page.getByText('alice@example.com').waitFor()
  await sees(page, 'Endpoints')
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  // After the session has ended, the login uses another tab, so that this one keeps its form.
  await page.getByRole('link', { name: 'Tenants' }).click()
  await page.getByRole('button', { name: 'Add tenant' }).click()
  await page.getByLabel('Tenant name').fill('acme')
  await page.context().clearCookies()
  const [tab] = await Promise.all([
    page.context().waitForEvent('page'),
    page.getByRole('button', { name: 'Continue with single sign-on' }).click(),
  ])
  await enter(tab, 'alice')
  await page.getByRole('dialog').waitFor()
  expect(await page.getByLabel('Tenant name').inputValue()).toBe('acme')
  await page.keyboard.press('Escape')

  await signOut()
  await signIn('carol')
  await page.getByText('You are signed in as carol').waitFor()
  expect(dashboard.faults.filter((fault) => !fault.includes(fixture.provider.issuer))).toEqual([])
})
