import fc from 'fast-check'
import type { FuzzTarget } from './fuzz-target.ts'

/** A failed input, and the seed that reproduces it. */
export interface Failure {
  readonly target: string
  readonly seed: number
  readonly report: string
}

/** Runs a target with `count` inputs, which depend only on the seed. */
export async function runBatch(
  { name, inputs, check, prepare }: FuzzTarget,
  { seed, count }: { readonly seed: number; readonly count: number },
): Promise<Failure | undefined> {
  await prepare?.()
  const property = fc.asyncProperty(inputs, async (input) => {
    await check(input)
  })
  const result = await fc.check(property, { seed, numRuns: count })
  if (!result.failed) return undefined
  const report = fc.defaultReportMessage(result) ?? 'no report'
  return { target: name, seed, report: `${report}\n${String(result.errorInstance)}` }
}
