import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { onTestFinished } from 'vitest'

/** Inside of this package, so that the programs find it and those that it has installed. */
const FOLDER = 'build/pages'

/**
 * Writes a program of a documentation page to a file, and returns its path. `name` stands in the
 * text above the program: `server.mjs`.
 */
export function pageProgram(page: string, name: string): string {
  const text = readFileSync(page, 'utf8')
  const [, source] = /```js\n([^]*?)^```$/m.exec(text.slice(text.indexOf(`\`${name}\``))) ?? []
  if (source === undefined) throw new Error(`${page} has no program ${name}`)
  mkdirSync(FOLDER, { recursive: true })
  const folder = mkdtempSync(resolve(FOLDER, 'page-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, name)
  writeFileSync(path, source)
  return path
}
