import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Page } from 'playwright-core'
import { openPage } from './browser.ts'

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/** Runs in the page. */
const REPORT_VIOLATIONS = `document.addEventListener('securitypolicyviolation', (violation) => {
  reportViolation(violation.violatedDirective + ': ' + violation.blockedURI)
})`

/** By default axe also describes each element that passes, which takes most of its time. */
const RUN_AXE = `axe.run({ resultTypes: ['violations'] })
  .then(({ violations }) => ({ violations }))`

const SEVERE = new Set(['serious', 'critical'])

interface AxeResult {
  readonly violations: readonly {
    readonly id: string
    readonly impact: string
    readonly nodes: readonly { readonly html: string }[]
  }[]
}

/** The dashboard in a browser. */
export interface DashboardPage {
  readonly page: Page
  /** Errors, requests to other origins, and Content Security Policy violations. */
  readonly faults: readonly string[]
  /** The serious and critical findings of axe on the page as it is. */
  findAccessibilityFaults(): Promise<readonly string[]>
}

/** Opens the page at `url`. It is closed after the test. */
export async function openDashboard(url: string): Promise<DashboardPage> {
  const page = await openPage()
  const faults: string[] = []
  page.on('pageerror', (error) => faults.push(String(error)))
  page.on('request', (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) faults.push(`to ${request.url()}`)
  })
  await page.exposeFunction('reportViolation', (text: string) => faults.push(text))
  await page.addInitScript(REPORT_VIOLATIONS)
  await page.goto(url)
  return {
    page,
    faults,
    async findAccessibilityFaults() {
      if (await page.evaluate('globalThis.axe === undefined')) await page.evaluate(AXE)
      const { violations } = await page.evaluate<AxeResult>(RUN_AXE)
      return violations
        .filter(({ impact }) => SEVERE.has(impact))
        .map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`)
    },
  }
}

/** Presses the first button of this name, and confirms its question. */
export async function confirm(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name, exact: true }).first().click()
  await page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
}
