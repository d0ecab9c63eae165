import { afterAll, beforeAll, expect, test } from 'vitest'
import { runCell } from '../long-running/attack/cell.ts'
import { FLOODS } from '../long-running/attack/rows.ts'
import { Services, whyNoServices } from '../long-running/attack/services.ts'
import { Testbed } from '../long-running/attack/testbed.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** The short form of `npm run attack`: floods do not affect other clients. */

const skipReason = whyNoServices()
skipTestsIf(skipReason)

/** At full strength. A node that a flood blocks fails the quiet clients, however short this is. */
const FLOOD_MS = 500
/** A node that keeps what a flood sends grows by more than this in each second of it. */
const GROWTH_MAX_BYTES = 128 * 1024 * 1024

let services: Services | undefined
let testbed: Testbed | undefined

beforeAll(async () => {
  if (skipReason !== undefined) return
  services = await Services.start()
  testbed = await Testbed.start(services, 'own')
}, 180_000)

afterAll(async () => {
  await testbed?.stop()
  services?.stop()
})

/** The floods of HTTP/2 are tried one by one in http2-floods.test.ts. */
const floods = FLOODS.filter(({ name }) => !name.startsWith('http2-'))

// How quick they are is for a quiet machine to say.
test.each(floods)(
  'well-behaved clients are still served, with bounded memory growth, during $name',
  async (row) => {
    const report = await runCell(testbed as Testbed, row, FLOOD_MS)
    expect(report.requests).toBeGreaterThan(0)
    expect(report.failures).toEqual([])
    const seconds = Math.min(2, (row.minMs ?? FLOOD_MS) / 1_000)
    expect(report.rssGrowthBytes).toBeLessThan(seconds * GROWTH_MAX_BYTES)
  },
)
