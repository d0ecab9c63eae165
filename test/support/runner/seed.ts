import { createHash } from 'node:crypto'
import { seededRandom } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'

/** The seed of a test run: `PIKO_SEED`, or a fresh one. vitest.config.ts gives it to all files. */
export const SEED = readSeed(process.env['PIKO_SEED'])

let current = seededRandom(SEED)

/** `Math.random` of tests. It stays the same function, since modules keep references to it. */
export const testRandom: Random = () => current()

/** Reseeds for a file or test, so that its numbers do not depend on which tests ran before. */
export function restartRandom(name: string): void {
  current = seededRandom(createHash('sha256').update(`${SEED} ${name}`).digest().readUInt32BE())
}

export function readSeed(text: string | undefined): number {
  if (text === undefined) return Math.floor(Math.random() * 2 ** 31)
  if (/^\d{1,10}$/.test(text) && Number(text) < 2 ** 31) return Number(text)
  throw new Error(`PIKO_SEED takes a whole number below ${2 ** 31}, not "${text}"`)
}
