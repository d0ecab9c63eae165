import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'

/** The paths and names of code that the documents mention, held against the tree. */

const tracked = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], {
  encoding: 'utf8',
})
  .split('\n')
  .filter((path) => path !== '' && existsSync(path))

const pages = new Map(
  tracked
    .filter((path) => path.endsWith('.md'))
    .map((path) => [path, withoutCodeBlocks(readFileSync(path, 'utf8'))]),
)

const architecture = readFileSync('ARCHITECTURE.md', 'utf8')

function withoutCodeBlocks(page: string): string {
  return page.replaceAll(/^```[^]*?^```$/gm, '')
}

/** Text between backticks. */
function codeSpans(text: string): string[] {
  return Array.from(text.matchAll(/`([^`\n]+)`/g), ([, code = '']) => code)
}

/** The part of a page below a heading, up to the next heading of the same level. */
function part(page: string, heading: string): string {
  const [, text = ''] = page.split(`\n## ${heading}\n`)
  return text.split('\n## ')[0] as string
}

/** Where a path may start: at the root, in src, or, in a README of src, in its folder. */
function exists(path: string, page: string): boolean {
  const places = [path, join('src', path), join(dirname(page), path)]
  return places.some((place) => existsSync(place))
}

test('every file path mentioned in the docs exists', () => {
  const named =
    /^(?:(?:src|test|docs|deploy|scripts|benchmarks|examples|assets)\/[\w./@-]+|[\w./-]+\.ts)$/
  const missing = [...pages].flatMap(([path, page]) =>
    codeSpans(page)
      .filter((code) => named.test(code) && !exists(code, path))
      .map((code) => `${path}: ${code}`),
  )
  expect(missing).toEqual([])
})

test('identifiers mentioned in ARCHITECTURE, CONTRIBUTING and the src READMEs exist in the code', () => {
  const code = tracked
    .filter((path) => path.endsWith('.ts'))
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n')
  const words = new Set(code.match(/\w+/g))
  const identifier = /^(?:[A-Z]\w*[a-z]\w*|[A-Z]+_[A-Z_]+|[a-z]+[A-Z]\w*)(?:\.\w+)?(?:\(.*\))?$/
  const unknown = [...pages]
    .filter(([path]) => /^(ARCHITECTURE|CONTRIBUTING|(src\/[\w/-]+|test)\/README)\.md$/.test(path))
    .flatMap(([path, page]) =>
      codeSpans(page)
        .filter((span) => identifier.test(span))
        .flatMap((span) => span.replace(/\(.*/, '').split('.'))
        .filter((name) => !words.has(name))
        .map((name) => `${path}: ${name}`),
    )
  expect(unknown).toEqual([])
})

/** The folders that have a row in the tables of a text, and those that the files are in. */
function rowsAndFolders(text: string, folder: RegExp): [string[], string[]] {
  const rows = Array.from(text.matchAll(/^\| `([\w./-]+)` \| \S/gm), ([, name = '']) => name)
  const folders = new Set(tracked.flatMap((path) => folder.exec(path)?.[0] ?? []))
  return [rows.toSorted(), [...folders].toSorted()]
}

test.each([
  ['ARCHITECTURE', part(architecture, 'Map'), /^(src\/((net|server)\/)?|(?!src\/))\w[\w-]*(?=\/)/],
  ['the tests', pages.get('test/README.md')?.split('\n## ')[0] ?? '', /^test\/[\w-]+(?=\/)/],
])('the directory table for %s has exactly one row per directory', (_, text, folder) => {
  const [rows, folders] = rowsAndFolders(text, folder)
  expect(rows).toEqual(folders)
})
