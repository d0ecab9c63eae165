import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/** What a plan needs to know of the files of a machine. Nothing here changes one. */
export interface Machine {
  /** Follows links. Undefined if there is no such file. */
  stat(path: string): Readonly<Record<'mode' | 'uid' | 'gid', number>> | undefined
  /** An absolute path without links. Its end need not exist. */
  real(path: string): string
  /** The names in a folder; none if there is no such folder. */
  list(folder: string): readonly string[]
  /** Undefined if the file cannot be read. */
  read(path: string): Buffer | undefined
}

export const THIS_MACHINE: Machine = {
  stat: (path) => attempt(() => statSync(path)),
  real: (path) =>
    attempt(() => realpathSync(path)) ?? join(THIS_MACHINE.real(dirname(path)), basename(path)),
  list: (folder) => attempt(() => readdirSync(folder)) ?? [],
  read: (path) => attempt(() => readFileSync(path)),
}

function attempt<Result>(call: () => Result): Result | undefined {
  try {
    return call()
  } catch {
    return undefined
  }
}

/** One change to a machine: a command, or a file that root owns. */
export type Step =
  | { readonly command: readonly string[] }
  | {
      readonly file: string
      readonly content: string | Buffer
      readonly mode: number
      /** The content is never printed. */
      readonly isSecret: boolean
    }

export function command(...words: readonly string[]): Step {
  return { command: words }
}
