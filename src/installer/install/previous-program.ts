import { createHash } from 'node:crypto'
import { closeSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { type Build, parseBuild, PROBATION_MS } from '#core/protocol/updates.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import type { Slot } from './installation.ts'
import { commandStep, fileStep, type Machine, type Step } from './machine.ts'

/**
 * An update keeps the program that it replaces in this subdirectory of the new slot, until the next
 * update. It has no keys, secrets or listeners, so a return to it cannot bring old ones back.
 *
 *     piko, node        hard links to the replaced files
 *     build.json        a Build
 *     probation.json    a Probation, until that ends
 */
export const PREVIOUS_DIR = 'previous'

const CHUNK_BYTES = 2 ** 20

/** The period after an update in which repeated crashes restore the previous program. */
export interface Probation {
  readonly started_at_ms: number
  /** The `attempt` of the offer that was installed. */
  readonly attempt: number
}

const probationShape = shapeValidator({ started_at_ms: 'integer', attempt: 'integer' })

export function getPreviousPaths({
  programDir,
}: Slot): Readonly<Record<'directory' | 'program' | 'build' | 'probation', string>> {
  const directory = join(programDir, PREVIOUS_DIR)
  return {
    directory,
    program: join(directory, 'piko'),
    build: join(directory, 'build.json'),
    probation: join(directory, 'probation.json'),
  }
}

export function readPreviousBuild(slot: Slot, machine: Machine): Build | undefined {
  return parseBuild(tryParseJson(String(machine.read(getPreviousPaths(slot).build))))
}

/** Returns the probation of a slot's program, unless it is over. A clock set back also ends it. */
export function readProbation(slot: Slot, nowMs: number, machine: Machine): Probation | undefined {
  const text = String(machine.read(getPreviousPaths(slot).probation))
  const probation = probationShape(tryParseJson(text))
  const elapsedMs = nowMs - (probation?.started_at_ms ?? Number.NaN)
  return elapsedMs >= 0 && elapsedMs < PROBATION_MS ? probation : undefined
}

/** Plans keeping the program of the slot `from` in the slot `to`. */
export function planKeepProgram(
  { from, to }: Readonly<Record<'from' | 'to', Slot>>,
  { build, probation }: { readonly build: Build; readonly probation: Probation },
  machine: Machine,
): Step[] {
  const paths = getPreviousPaths(to)
  const files = ['piko', 'node']
    .map((name) => join(from.programDir, name))
    .filter((path) => machine.stat(path) !== undefined)
  return [
    commandStep('mkdir', paths.directory),
    commandStep('ln', ...files, paths.directory),
    fileStep(paths.build, JSON.stringify(build)),
    fileStep(paths.probation, JSON.stringify(probation)),
  ]
}

/** Returns a program's SHA-256. An executable may be too large for a small device's memory. */
export function hashProgram(path: string): string {
  const [digest, chunk] = [createHash('sha256'), Buffer.alloc(CHUNK_BYTES)]
  const descriptor = openSync(path, 'r')
  try {
    for (let count; (count = readSync(descriptor, chunk)) > 0;)
      digest.update(chunk.subarray(0, count))
    return digest.digest('hex')
  } finally {
    closeSync(descriptor)
  }
}
