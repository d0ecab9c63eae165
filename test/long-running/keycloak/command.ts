import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { hash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { whyNoChromium } from '../../support/pages/browser.ts'
import { type CampaignCommand, UsageError } from '../command.ts'
import { type Check, runChecks } from '../guide-trial.ts'
import { GROUP_COUNT, type RealmSetup, startRealmSetup, tokensAt } from './realm-setup.ts'

const [WIKI, GRAFANA, BILLING, TOOLS] = ['wiki', 'grafana', 'billing', 'tools'].map(
  (endpoint) => `https://${endpoint}.piko.example.com`,
)

/** Keycloak's times are whole seconds: within this, an old login passes for a new one. */
const ROUNDING_MS = 2_100

const CHECKS: Record<string, Check<RealmSetup>> = {
  async 'login: a role of the realm admits, and the service gets name and address'(page, setup) {
    const seen = await logIn(page, setup, 'alice', `${GRAFANA}/d?e=f`)
    assert.equal(page.url(), `${GRAFANA}/d?e=f`)
    assert.equal(seen['x-forwarded-user'], 'alice')
    assert.equal(seen['x-forwarded-email'], 'alice@example.com')
  },

  async 'login: a role of the client admits, and other endpoints ask for no password'(page, setup) {
    await logIn(page, setup, 'alice', BILLING)
    assert.deepEqual(await statusesAt(page, [GRAFANA, WIKI]), [200, 403])
  },

  async 'login: a group admits, missing roles do not, nor does an unverified address pass'(
    page,
    setup,
  ) {
    const seen = await logIn(page, setup, 'bob', WIKI)
    assert.deepEqual([seen['x-forwarded-groups'], seen['x-forwarded-email']], ['/staff', undefined])
    assert.deepEqual(await statusesAt(page, [GRAFANA, BILLING]), [403, 403])
  },

  async [`login: a user with ${GROUP_COUNT} groups`](page, setup) {
    assert.equal((await logIn(page, setup, 'carol', WIKI))['x-forwarded-groups'], '/staff')
    assert.deepEqual(await statusesAt(page, [GRAFANA, BILLING]), [200, 200])
    const cookies = await page.context().cookies(WIKI)
    return `a cookie of ${cookies.find(({ name }) => name.endsWith('session'))?.value.length} bytes`
  },

  async 'login: after a logout Keycloak asks, and a shortened URL admits nobody'(page, setup) {
    await logIn(page, setup, 'alice', GRAFANA)
    await page.goto(`${GRAFANA}/_piko/logout`)
    await page.waitForTimeout(ROUNDING_MS)
    await page.goto(GRAFANA)
    const shortened = page.url().replaceAll(/&(prompt|max_age)=\w+/g, '')
    assert.equal((await page.goto(shortened))?.status(), 403)
    assert.match(await page.locator('body').innerText(), /auth_time .* found \d{4}-/)
    assert.equal((await logIn(page, setup, 'alice', GRAFANA))['x-forwarded-user'], 'alice')
  },

  async 'oauth: the metadata leads to Keycloak'(page, { issuer }) {
    const { status, challenge } = await callTools(page)
    assert.equal(status, 401)
    const response = await page.goto(/resource_metadata="(.+?)"/.exec(challenge)?.[1] ?? '')
    assert.deepEqual((await response?.json())?.authorization_servers, [issuer])
  },

  async 'oauth: an access token with the role admits, and its ID token does not'(page, setup) {
    const tokens = await authorize(page, setup, 'alice', 'mcp')
    const { status, text } = await callTools(page, tokens.access_token)
    assert.equal(status, 200, text)
    const seen = JSON.parse(text) as Seen
    assert.deepEqual([seen['x-forwarded-user'], seen['authorization']], ['alice', undefined])
    assert.equal((await callTools(page, tokens.id_token)).status, 401)
  },

  async 'oauth: a token without the role is refused'(page, setup) {
    const tokens = await authorize(page, setup, 'bob', 'mcp')
    assert.equal((await callTools(page, tokens.access_token)).status, 403)
  },

  async [`oauth: a token with ${GROUP_COUNT} groups`](page, setup) {
    const { access_token: token } = await authorize(page, setup, 'carol', 'mcp-with-groups')
    const { status, text } = await callTools(page, token)
    assert.equal(status, 200, text)
    assert.equal((JSON.parse(text) as Seen)['x-forwarded-groups']?.split(',').length, GROUP_COUNT)
    return `${token.length} bytes`
  },

  async 'a revoked user is asked again, also at an endpoint that is new to them'(page, setup) {
    await logIn(page, setup, 'carol', WIKI)
    await page.waitForTimeout(ROUNDING_MS)
    const revoke = [
      'token',
      'revoke',
      '--sub=carol@example.com',
      `--server.url=http://127.0.0.1:${setup.adminPort}`,
    ]
    await promisify(execFile)(process.execPath, ['build/piko.cjs', ...revoke])
    await page.goto(WIKI)
    assert.ok(page.url().startsWith(setup.issuer), 'the session has ended')
    assert.equal((await logIn(page, setup, 'carol', GRAFANA))['x-forwarded-user'], 'carol')
  },
}

export const KEYCLOAK: CampaignCommand = {
  name: 'keycloak',
  summary: "Logs in with Chromium at a real Keycloak, by the manual's settings.",
  flags: { home: { value: 'folder', help: 'an unpacked Keycloak, which builds itself in it' } },
  findMissingPrerequisite: whyNoChromium,
  async run(flags) {
    const script = join(flags.text('home') ?? '', 'bin/kc.sh')
    if (!existsSync(script)) throw new UsageError('--home must name the folder that has bin/kc.sh')
    return runChecks(async () => startRealmSetup(script), CHECKS)
  },
}

type Seen = Record<string, string | undefined>

/** Fails unless Keycloak asks for the password. Resolves with the headers that the service got. */
async function logIn(page: Page, setup: RealmSetup, user: string, url: string): Promise<Seen> {
  await page.goto(url)
  assert.ok(page.url().startsWith(setup.issuer), `not Keycloak's form: ${page.url()}`)
  // When it asks a user again, it knows the name.
  if (await page.locator('#username').isVisible()) await page.locator('#username').fill(user)
  await page.locator('#password').fill(setup.password)
  await page.locator('#kc-login').click()
  await page.waitForURL(({ href }) => !href.startsWith(setup.issuer))
  const text = await page.locator('body').innerText()
  assert.ok(text.startsWith('{"'), `not the service's page: ${text.slice(0, 300)}`)
  return JSON.parse(text) as Seen
}

async function statusesAt(page: Page, urls: readonly string[]): Promise<unknown[]> {
  const statuses = []
  for (const url of urls) {
    statuses.push((await page.goto(url))?.status())
    assert.equal(page.url(), `${url}/`)
  }
  return statuses
}

/** The code flow of an MCP client on a desktop. */
async function authorize(page: Page, setup: RealmSetup, user: string, clientId: string) {
  const verifier = randomBytes(32).toString('base64url')
  const client = { client_id: clientId, redirect_uri: setup.redirectUri, resource: `${TOOLS}/mcp` }
  const query = new URLSearchParams({
    ...client,
    response_type: 'code',
    scope: 'openid',
    code_challenge: hash('sha256', verifier, 'base64url'),
    code_challenge_method: 'S256',
  })
  await logIn(page, setup, user, `${setup.issuer}/protocol/openid-connect/auth?${query.toString()}`)
  const code = new URL(page.url()).searchParams.get('code') ?? ''
  return tokensAt(setup.issuer, {
    ...client,
    grant_type: 'authorization_code',
    code,
    code_verifier: verifier,
  })
}

async function callTools(page: Page, token?: string) {
  await page.goto(`${TOOLS}/.well-known/oauth-protected-resource/mcp`)
  return page.evaluate(
    async (headers) => {
      const response = await fetch('/mcp', { method: 'POST', headers })
      const challenge = response.headers.get('www-authenticate') ?? ''
      return { status: response.status, challenge, text: await response.text() }
    },
    token === undefined ? {} : { authorization: `Bearer ${token}` },
  )
}
