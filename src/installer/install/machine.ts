import { spawnSync } from 'node:child_process'
import { lstatSync, readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

interface Metadata extends Readonly<Record<'mode' | 'uid' | 'gid' | 'ino' | 'dev', number>> {
  /** Set for a symlink. */
  readonly target?: string | undefined
}

/** Read-only access to a machine's file system, for planning an installation. */
export interface Machine {
  /**
   * Returns a file's metadata, following symlinks, or undefined if the file does not exist.
   */
  stat(path: string): Metadata | undefined
  /** Like `stat`, but describes a symlink itself. A machine without symlinks can omit it. */
  lstat?(path: string): Metadata | undefined
  /** Whether a file has an ACL. Its group bits are then a mask for any user or group (acl(5)). */
  hasAcl?(path: string): boolean
  /** Resolves symlinks to give an absolute path. The trailing components need not exist. */
  realPath(path: string): string
  /** Lists a directory. Returns an empty list if it does not exist. */
  list(directory: string): readonly string[]
  /** Returns a file's content, or undefined if it cannot be read. */
  read(path: string): Buffer | undefined
}

export const LOCAL_MACHINE: Machine = {
  stat: (path) => tryOrUndefined(() => statSync(path)),
  lstat: (path) =>
    tryOrUndefined(() => {
      const stats = lstatSync(path)
      return stats.isSymbolicLink() ? Object.assign(stats, { target: readlinkSync(path) }) : stats
    }),
  // Node cannot read extended attributes. In the mode that ls prints, "+" marks an ACL.
  hasAcl: (path) => String(spawnSync('ls', ['-ldL', '--', path]).stdout)[10] === '+',
  realPath: (path) =>
    tryOrUndefined(() => realpathSync(path)) ??
    join(LOCAL_MACHINE.realPath(dirname(path)), basename(path)),
  list: (directory) => tryOrUndefined(() => readdirSync(directory)) ?? [],
  read: (path) => tryOrUndefined(() => readFileSync(path)),
}

function tryOrUndefined<Result>(call: () => Result): Result | undefined {
  try {
    return call()
  } catch {
    return undefined
  }
}

/** One installation step: run a command, or write a root-owned file. */
export type Step =
  | { readonly command: readonly string[] }
  | {
      readonly file: string
      readonly content: string | Buffer
      readonly mode: number
      /** If true, the content is never printed. */
      readonly isSecret: boolean
    }

/** Writes a file that all users can read. */
export function fileStep(file: string, content: string): Step {
  return { file, content, mode: 0o644, isSecret: false }
}

export function commandStep(...words: readonly string[]): Step {
  return { command: words }
}
