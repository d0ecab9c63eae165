import { expect, test } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { readNodeRecipe } from '../../support/auth/cli-recipes.ts'
import { createCliUser } from '../../support/auth/cli-user.ts'
import { ENTRA, FakeProvider, googleQuirks } from '../../support/auth/fake-provider.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** The manual's settings for `piko login`, at providers that imitate the real ones. */

const DEVICE = { flags: ['--device'] }
const VERIFIED = { email: 'Alice@Example.com', email_verified: true }
const withClaims = (path, claims) => ({ path, idToken: () => claims })
const DEX = withClaims('/dex', { ...VERIFIED, groups: ['developers'] })
const KEYCLOAK = {
  ...withClaims('/realms/corp', { ...VERIFIED, groups: ['/developers'] }),
  refuse: (_path, form) =>
    ['code_challenge', 'code_verifier', 'refresh_token'].some((name) => form.has(name))
      ? undefined
      : 'invalid_request',
}
const AUTHENTIK = withClaims('/application/o/piko-cli/', {
  ...VERIFIED,
  email_verified: false,
  preferred_username: 'alice',
  groups: ['developers'],
})

async function start(heading, quirks) {
  const provider = await FakeProvider.start(quirks)
  provider.users.alice = { upn: 'alice@example.com', roles: ['Developer'] }
  const { callback } = await freePorts('callback')
  const settings = readNodeRecipe(heading, provider.origin).replace(
    'port: 8250',
    `port: ${callback}`,
  )
  const node = await startServer([], settings)
  const approve = async (link) =>
    link.includes('/authorize') && fetch(await provider.logIn(link, 'alice'))
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  return { provider, node, callback, ...createCliUser(url, makeStateDir(), approve) }
}

test.each([
  ['Google', {}, googleQuirks('desktop')],
  ['Google', { browser: '' }, googleQuirks('desktop')],
  ['Google', DEVICE, googleQuirks('tv')],
  ['Microsoft Entra ID', {}, ENTRA],
  ['Microsoft Entra ID', DEVICE, ENTRA],
  ['Okta', {}, withClaims('', { preferred_username: 'alice@example.com' })],
  ['Auth0', {}, withClaims('/', VERIFIED)],
  ['Keycloak', DEVICE, KEYCLOAK],
  ['authentik', {}, AUTHENTIK],
])('%s: a login with %j and its refresh cause no rejection', async (heading, options, quirks) => {
  const { logIn, readLogin, ageToken, env, node } = await start(heading, quirks)
  expect(await logIn(options)).toMatchObject({ stdout: expect.stringContaining('as alice') })
  const { token } = readLogin()
  ageToken(61)
  const { stdout } = await runPiko('whoami', { env })
  expect(stdout).toContain('alice')
  if (heading === 'Auth0') expect(stdout).toMatch(/email: +Alice@/)
  expect(readLogin().token).not.toBe(token)
  expect(node.log.count('token refused')).toBe(0)
  const metrics = await fetch(`http://127.0.0.1:${node.addresses.admin.port}/metrics`)
  expect(await metrics.text()).not.toMatch(/^piko_auth_refusals_total\S* [1-9]/m)
})

test("the redirect uses the node's callback port, unless the flag sets another", async () => {
  const { logIn, callback } = await start('Auth0', withClaims('/', VERIFIED))
  expect((await logIn()).stderr).toContain(`${callback}%2Fcallback`)
  const { own } = await freePorts('own')
  expect((await logIn({ flags: [`--callback-port=${own}`] })).stderr).toContain(`${own}%2Fcallback`)
})

test.each([
  ['groups', ['sales']],
  ['email_verified', false],
  ['email', undefined],
  ['nbf', Math.round(Date.now() / 1_000) + 3_000],
])('a login that fails on %s names that claim to the user and in the log', async (claim, value) => {
  const { logIn, node } = await start(
    'Dex',
    withClaims('/dex', { ...DEX.idToken(), [claim]: value }),
  )
  expect((await logIn()).stderr).toContain(`(failed claim: ${claim})`)
  expect(await node.log.entry('token refused', () => true)).toMatchObject({ claim })
})

test.each([
  ['Dex', 'invalid_request', 'unauthorized', DEX],
  ['Google', 'invalid_client', 'unauthorized', googleQuirks('desktop')],
  ['Dex', 'temporarily_unavailable', 'token-failed', DEX],
])('%s: a refresh that gets %s fails as %s', async (heading, error, code, quirks) => {
  const { logIn, ageToken, openLogin, provider } = await start(heading, quirks)
  await logIn()
  provider.quirks = { ...quirks, refuse: () => error }
  ageToken(61)
  await expect(openLogin().token()).rejects.toMatchObject({ code })
})
