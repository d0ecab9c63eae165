import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openPage, whyNoChromium } from '../support/pages/browser.ts'
import { startCliLogin } from '../support/auth/cli-login.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

skipTestsIf(whyNoChromium())

const LOGGED_IN = { code: 0, stdout: 'Logged in as alice.\n' }

async function submitUser(page) {
  await page.getByLabel('User').fill('alice')
  await page.getByRole('button', { name: 'Continue' }).click()
}

test('piko login opens $BROWSER and logs in with PKCE', async () => {
  const [{ logIn }, page] = await Promise.all([startCliLogin(), openPage()])
  const script = join(makeStateDir(), 'browser')
  writeFileSync(script, 'printf %s "$1" > "$0.url"')
  const visit = async (link) => {
    await eventually(() => expect(readFileSync(`${script}.url`, 'utf8')).toBe(link))
    const { searchParams } = new URL(link)
    expect(searchParams.get('code_challenge_method')).toBe('S256')
    expect((await fetch(`${searchParams.get('redirect_uri')}?state=old&code=x`)).status).toBe(404)
    await page.goto(link)
    await submitUser(page)
    await page.getByText('Close this tab').waitFor()
  }
  const end = await logIn({ visit, browser: `/bin/sh ${script}` })
  expect(end).toMatchObject(LOGGED_IN)
  expect(end.stderr).toContain("Using the provider's access token.")
})

test.each([
  ['with --device', { flags: ['--device'] }],
  ['if the browser fails to start', { browser: 'false' }],
])('piko login uses the device flow %s', async (_name, options) => {
  const [{ logIn, readLogin }, page] = await Promise.all([startCliLogin(), openPage()])
  const visit = async (link) => {
    if (!link.includes('user_code')) return
    await page.goto(link)
    await page.getByRole('button', { name: 'Confirm' }).click()
    await submitUser(page)
  }
  expect(await logIn({ visit, ...options })).toMatchObject(LOGGED_IN)
  expect(readLogin().oidc.refreshToken).not.toBe('')
})
