import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import express from 'express'
import { expect, onTestFinished, test } from 'vitest'
import { openPage, whyNoChromium } from '../support/pages/browser.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoChromium())

const SITE = 'build/site'

test('every link, anchor and image on the site exists', () => {
  const files = readdirSync(SITE, { recursive: true, encoding: 'utf8' })
  const paths = files.filter((path) => path.endsWith('.html'))
  const pages = new Map(paths.map((path) => [`/${path}`, readFileSync(join(SITE, path), 'utf8')]))
  const exists = ({ pathname, hash }) => {
    const path = pathname.replace(/\/$/, '/index.html')
    if (hash === '') return existsSync(join(SITE, path))
    return pages.get(path)?.includes(` id="${decodeURIComponent(hash.slice(1))}"`)
  }
  const broken = [...pages].flatMap(([path, html]) =>
    Array.from(html.matchAll(/ (?:href|src|srcset)="([^"]+)"/g), ([, target]) => target)
      .filter((target) => !URL.canParse(target) && !exists(new URL(target, `file://${path}`)))
      .map((target) => `${path}: ${target}`),
  )
  expect(pages.size).toBeGreaterThan(100)
  expect(broken).toEqual([])
})

test.each([
  ['SSO', 'manage/single-sign-on'],
  ['quorum', 'manage/cluster'],
  ['CIDR', 'guides/access-rules'],
  ['high availability', 'manage/high-availability'],
  ['How do I replay webhooks?', 'guides/debug-webhooks'],
  ['kuberntes install', 'deploy/kubernetes'],
])('a search for "%s" has %s in its first three results', async (query, expectedPage) => {
  const server = express().use(express.static(SITE)).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const page = await openPage()
  await page.goto(`http://127.0.0.1:${server.address().port}/docs/`)
  // The outline is filled in once the page is interactive.
  await page.locator('.outline-link').first().waitFor()
  await page.getByRole('button', { name: 'Search' }).click()
  await page.getByRole('searchbox').fill(query)
  const firstResults = async () =>
    page.locator('a.result').evaluateAll((links) => links.slice(0, 3).map((link) => link.pathname))
  await expect.poll(firstResults).toContain(`/docs/${expectedPage}.html`)
})
