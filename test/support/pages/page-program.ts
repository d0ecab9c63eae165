import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { onTestFinished } from 'vitest'

/** Inside this package, so that the programs can import it and its dependencies. */
const FOLDER = 'build/pages'

/**
 * Writes a program from a documentation page to a file, and returns its path. `name` is the file
 * name that the page gives above the program, such as `server.mjs`.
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
