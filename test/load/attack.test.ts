import { afterAll, beforeAll, expect, test } from 'vitest'
import { ATTACKS } from '../campaigns/attack/attacks.ts'
import { Siege } from '../campaigns/attack/siege.ts'

/** The short form of `npm run attack`: attacks do not affect other clients. */

let siege: Siege

beforeAll(async () => {
  siege = await Siege.begin({
    rate: 50,
    attackMs: 1_000,
    quietMs: 200,
    patienceMs: 0,
    pinned: false,
  })
})

afterAll(async () => siege.end())

/** The floods of HTTP/2 are tried one by one in http2-floods.test.ts. */
const attacks = ATTACKS.filter(({ name }) => !name.startsWith('HTTP/2'))

// How quick they are is for a quiet machine to say.
test.each(attacks)('while it withstands $name, healthy requests are answered', async (attack) => {
  const report = await siege.withstand(attack)
  expect(report.requests).toBeGreaterThan(0)
  expect(report.failures).toEqual({})
  expect(report.rssGrowthBytes).toBeLessThan(256 * 1024 * 1024)
})
