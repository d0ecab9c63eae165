import { afterEach, expect, test, vi } from 'vitest'
import { Sampler } from './sampler.ts'

const recorded = ['traceparent', `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`]
const unrecorded = ['traceparent', `00-${'a'.repeat(32)}-${'b'.repeat(16)}-00`]
const FRIEND = '10.0.0.1'
const UNTRUSTED_IP = '192.0.2.1'

afterEach(() => {
  vi.restoreAllMocks()
})

/** What the sampler decides for a request that the rate would choose, or not. */
function isSampled(isChosen: boolean, fields: string[], address: string): boolean {
  vi.spyOn(Math, 'random').mockReturnValue(isChosen ? 0.1 : 0.9)
  const sampler = new Sampler({ sampleRate: 0.5, trustedCidrs: ['10.0.0.0/8'] })
  return sampler.sample(fields, address) !== undefined
}

test.each([false, true])(
  "Sampler: a trusted client's sampling decision overrides the sample rate (%s)",
  (is) => {
    expect(isSampled(is, recorded, FRIEND)).toBe(true)
    expect(isSampled(is, unrecorded, FRIEND)).toBe(false)
  },
)

test.each([false, true])(
  "Sampler: an untrusted client's sampling decision is ignored (%s)",
  (is) => {
    expect(isSampled(is, recorded, UNTRUSTED_IP)).toBe(is)
    expect(isSampled(is, unrecorded, UNTRUSTED_IP)).toBe(is)
    expect(isSampled(is, [], UNTRUSTED_IP)).toBe(is)
    expect(isSampled(is, [], FRIEND)).toBe(is)
  },
)

test('Sampler: ignores a malformed traceparent', () => {
  const malformed = ['traceparent', `${'x'.repeat(54)}1`]
  expect(isSampled(false, malformed, FRIEND)).toBe(false)
  expect(isSampled(true, malformed, FRIEND)).toBe(true)
})

test('Sampler: a sample rate of 0 samples no requests, and a rate of 1 samples all requests', () => {
  const sampler = new Sampler({ sampleRate: 0, trustedCidrs: [] })
  const count = () =>
    Array.from({ length: 1_000 }, () => sampler.sample([], UNTRUSTED_IP)).filter(Boolean).length
  expect(count()).toBe(0)
  sampler.configure({ sampleRate: 1, trustedCidrs: [] })
  expect(count()).toBe(1_000)
})

test("Sampler: a sampled request continues the client's trace", () => {
  const sampler = new Sampler({ sampleRate: 1, trustedCidrs: [] })
  expect(sampler.sample(recorded, UNTRUSTED_IP)?.parent?.traceId).toBe('a'.repeat(32))
  expect(sampler.sample([], UNTRUSTED_IP)).toEqual({ parent: undefined })
})
