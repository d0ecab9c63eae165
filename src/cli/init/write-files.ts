import {
  appendFileSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { UsageError } from '#io/command/usage.ts'

export interface FileSet {
  /** Contents by relative path, parents first. A path that ends with a slash is a directory. */
  readonly files: Readonly<Record<string, string>>
  /** The paths for .gitignore. They are listed by name, because the directory may have others. */
  readonly secrets: readonly string[]
  /** The user and group ID to give the subdirectories and their files to. */
  readonly subdirectoryOwner?: number | undefined
}

/** Writes all of the files or none of them, readable only by their owner. */
export function writeFiles(dir: string, { files, secrets, subdirectoryOwner }: FileSet): void {
  mkdirSync(dir, { recursive: true, mode: 0o700 })
  const existingPath = Object.keys(files)
    .map((name) => join(dir, name.replace(/\/$/, '')))
    .find((file) => lstatSync(file, { throwIfNoEntry: false }) !== undefined)
  if (existingPath !== undefined) {
    throw new UsageError(
      `${existingPath} already exists, so nothing was written; choose another --dir`,
    )
  }
  const newestFirst: string[] = []
  try {
    for (const [name, content] of Object.entries(files)) {
      if (name.endsWith('/')) mkdirSync(join(dir, name), { mode: 0o700 })
      else writeFileSync(join(dir, name), content, { flag: 'wx', mode: 0o600, flush: true })
      newestFirst.unshift(name)
    }
    for (const name of newestFirst) {
      if (subdirectoryOwner === undefined || !name.includes('/')) continue
      lchownSync(join(dir, name), subdirectoryOwner, subdirectoryOwner)
    }
    ignoreInGit(dir, secrets)
  } catch (error) {
    for (const name of newestFirst) {
      if (name.endsWith('/')) rmdirSync(join(dir, name))
      else rmSync(join(dir, name))
    }
    throw error
  }
}

/** Creates or extends the directory's .gitignore. */
function ignoreInGit(dir: string, secrets: readonly string[]): void {
  const file = join(dir, '.gitignore')
  const stat = lstatSync(file, { throwIfNoEntry: false })
  // Git does not follow a symlink here.
  if (stat?.isFile() === false)
    throw new UsageError(`${file} is not a regular file; choose another --dir`)
  const text = `# Piko's secrets\n${secrets.map((name) => `/${name}\n`).join('')}`
  appendFileSync(file, stat === undefined ? text : `\n${text}`, { mode: 0o600 })
}
