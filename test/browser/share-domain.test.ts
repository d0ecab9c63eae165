import { expect, test } from 'vitest'
import { LoginFixture } from '../support/auth/login-fixture.ts'
import { openPage, startSite, whyNoChromium } from '../support/pages/browser.ts'
import { startAgent } from '../support/piko/piko.ts'
import { runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoChromium())

const KEY = 'a-key-of-more-than-thirty-two-bytes'
const SHARE = 'public-ann--web'
const DOMAIN = '--sharing.domain=shares.localhost'

const createToken = async (flags) =>
  (await runPiko(`token create --key ${KEY} ${flags}`)).stdout.trim()

async function startShare(flags, access) {
  const fixture = await LoginFixture.start()
  const auth = { hmac_secret_key: KEY }
  const node = await fixture.startNode({
    access: [{ endpoint: 'www', allow: ['public'] }, access],
    proxy: { auth, links: true },
    flags,
  })
  await startAgent(node.addresses.upstream, fixture.service, { endpointId: SHARE })
  await node.log.logged('upstream connected', 4)
  return { fixture, url: `http://${SHARE}.shares.localhost:${fixture.proxy.port}/` }
}

test.each([
  ['with', [DOMAIN], undefined, 'company=1'],
  ['without', [], 'company=1', 'company=1; header=1; script=1'],
])(
  "a share's access to production cookies, %s a share domain",
  async (_, flags, atShare, atProduction) => {
    const { fixture, url } = await startShare(flags, { endpoint: SHARE, allow: ['public'] })
    const page = await openPage()
    const received = new Map()
    fixture.service.server.on('request', (request) => {
      if (request.url !== '/favicon.ico')
        received.set(request.headers.host.split('.')[0], request.headers.cookie)
    })
    await page.goto(fixture.url('www', '/?set-cookie=company=1;Domain=piko.localhost'))
    const query = '?set-cookie=header=1;Domain=piko.localhost'
    const oldUrl = await page.goto(fixture.url(SHARE, `/${query}`))
    expect(oldUrl.status()).toBe(flags.length > 0 ? 421 : 200)
    if (flags.length > 0) await page.goto(url + query)
    await page.evaluate('document.cookie = "script=1;Domain=piko.localhost"')
    await page.goto(fixture.url('www'))
    expect(Object.fromEntries(received)).toStrictEqual({ [SHARE]: atShare, www: atProduction })
  },
)

test('a login and a share link both end on the share domain, and do not work in a frame', async () => {
  const { url } = await startShare([DOMAIN], {
    endpoint: SHARE,
    allow: ['login', 'token'],
    claims: { sub: ['alice', 'guest'] },
  })
  const page = await openPage()
  await page.goto(url)
  await page.getByLabel('User').fill('alice')
  await page.getByRole('button', { name: 'Continue' }).click()
  await page.getByRole('heading', { name: 'Hello alice' }).waitFor()
  expect(page.url()).toBe(url)

  const guest = await openPage()
  await guest.goto(await createToken(`--sub guest --connect ${SHARE} --link ${url}`))
  await guest.getByRole('heading', { name: 'Hello' }).waitFor()
  expect(guest.url()).toBe(url)

  for (const visitor of [page, guest]) {
    await visitor.goto(`http://public-bob--web.shares.localhost:${await startSite()}/`)
    const response = visitor.waitForResponse(`${url}frame`)
    await visitor.setContent(`<iframe src="${url}frame"></iframe>`)
    // Without the link, the guest is sent to the login.
    expect((await response).status()).toBe(visitor === guest ? 302 : 403)
  }
})
