import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { toAccountName } from '#io/auth/tokens/account.ts'
import { listen } from '#sdk/index.ts'
import { readNodeRecipe } from '../../support/auth/cli-recipes.ts'
import { createCliUser } from '../../support/auth/cli-user.ts'
import { whyNoChromium } from '../../support/pages/browser.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { type CampaignCommand, UsageError } from '../command.ts'
import { type Check, runChecks, startGuideNode } from '../guide-trial.ts'
import { PASSWORD, setUpDex, setUpKeycloak } from './providers.ts'

type Setup = Awaited<ReturnType<typeof startSetup>>

const ACCOUNT = toAccountName('ann@example.com')
/** Longer than either provider's token lifetime. */
const EXPIRED_MINUTES = 2_000
const FORMS_MAX = 5

const CHECKS: Record<string, Check<Setup>> = {
  'browser login and two refreshes': async (page, setup) => checkLogin(page, setup, []),
  'device login and two refreshes': async (page, setup) => checkLogin(page, setup, ['--device']),

  async 'a user outside the group is told about groups'(page, setup) {
    assert.match((await createUser(page, setup, 'bob').logIn()).stderr, /failed claim: groups/)
  },

  async 'a user with an unverified address is told about email_verified'(page, setup) {
    assert.match((await createUser(page, setup, 'cy').logIn()).stderr, /claim: email_verified/)
  },

  async 'a session that the provider has ended asks for a new login'(page, setup) {
    const user = createUser(page, setup, 'ann')
    await user.logIn()
    const { issuer, clientId, refreshToken } = user.readLogin().oidc
    const body = new URLSearchParams({ client_id: clientId, token: refreshToken })
    // At Dex, a second login replaces the first.
    if (setup.name === 'Dex') await createUser(page, setup, 'ann').logIn()
    else await fetch(`${issuer}/protocol/openid-connect/revoke`, { method: 'POST', body })
    user.ageToken(EXPIRED_MINUTES)
    assert.match((await runPiko('whoami', { env: user.env })).stderr, /login has expired/)
  },

  async 'a private share is listed, opens for its owner, and ends with the account'(page, setup) {
    const { logIn, env, url } = createUser(page, setup, 'ann')
    await logIn()
    const token = (await runPiko('token print', { env })).stdout.trim()
    const share = `private-${ACCOUNT}--web`
    const listener = await listen(share, { url, token })
    cleanUp(async () => listener.close())
    listener.on('error', () => {})
    listener.on('connection', (stream) => {
      stream.on('error', () => {}).once('data', () => stream.end('HTTP/1.1 204 OK\r\n\r\n'))
    })
    const headers = { 'x-piko-endpoint': share, authorization: `Bearer ${token}` }
    const response = await page.request.get(`https://127.0.0.1:${setup.proxyPort}`, { headers })
    assert.equal(response.status(), 204)
    const admin = `--server.url=http://127.0.0.1:${setup.ports.admin}`
    assert.match((await runPiko('whoami', { env })).stdout, new RegExp(share))
    assert.match((await runPiko(`account list ${admin}`)).stdout, new RegExp(ACCOUNT))
    assert.match(
      (await runPiko(`token revoke --sub ${ACCOUNT} ${admin}`)).stdout,
      /^tokens revoked/,
    )
    assert.match((await runPiko('whoami', { env })).stderr, /revoked/)
  },
}

export const CLI_LOGIN: CampaignCommand = {
  name: 'cli-login',
  summary: "Runs piko login against a real Keycloak or Dex, with the manual's settings.",
  flags: {
    keycloak: { value: 'directory', help: 'an unpacked Keycloak' },
    dex: { value: 'program', help: 'the Dex executable' },
  },
  findMissingPrerequisite: whyNoChromium,
  async run(flags) {
    const results = []
    for (const name of ['Dex', 'Keycloak']) {
      const path = flags.text(name.toLowerCase())
      if (path === undefined) continue
      console.log(name)
      results.push(await runChecks(async () => startSetup(name, path), CHECKS))
    }
    if (results.length === 0) throw new UsageError('specify --keycloak, --dex or both')
    return results.every(Boolean)
  },
}

async function startSetup(name: string, path: string) {
  const directory = mkdtempSync(join(tmpdir(), 'piko-cli-login-'))
  cleanUp(async () => rmSync(directory, { recursive: true }))
  const origin = await (name === 'Dex' ? setUpDex(path, directory) : setUpKeycloak(path))
  const file = join(directory, 'server.yaml')
  writeFileSync(file, readNodeRecipe(name, origin))
  const { node, ports } = await startGuideNode(directory, file, {})
  const log: string[] = []
  node.onLine(({ text }) => log.push(`${text}\n`))
  return { name, directory, ports, log, proxyPort: ports.proxy }
}

/** The user submits every form that the provider shows: device code, password and consent. */
function createUser(page: Page, { ports, directory }: Setup, name: string) {
  const home = mkdtempSync(join(directory, name))
  return createCliUser(`http://127.0.0.1:${ports.upstream}`, home, async (link: string) => {
    await page.goto(link)
    const submit = page.locator('[type=submit]').first()
    for (let count = 0; count < FORMS_MAX && (await submit.isVisible()); count++) {
      if (await page.locator('#password').isVisible()) {
        await page.locator('#username, #login').fill(`${name}@example.com`)
        await page.locator('#password').fill(PASSWORD)
      }
      await Promise.all([page.waitForEvent('load'), submit.click()])
    }
  })
}

async function checkLogin(page: Page, setup: Setup, flags: string[]): Promise<void> {
  const { logIn, readLogin, ageToken, env } = createUser(page, setup, 'ann')
  const { stdout, stderr } = await logIn({ flags })
  assert.equal(stdout, `Logged in as ${ACCOUNT}.\n`, stderr)
  for (let count = 0; count < 2; count++) {
    const { token } = readLogin()
    ageToken(EXPIRED_MINUTES)
    const identity = await runPiko('whoami', { env })
    assert.match(identity.stdout, new RegExp(ACCOUNT), identity.stderr)
    assert.notEqual(readLogin().token, token)
  }
  assert.doesNotMatch(setup.log.join(''), /token refused/)
}
