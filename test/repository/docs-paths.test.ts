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
    .filter((path) => path.endsWith('.ts') || path.startsWith('.github/workflows/'))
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

function listDirectories(parent: string): string[] {
  const pattern = new RegExp(`(?<=^${parent}/)[\\w-]+(?=/)`)
  return [...new Set(tracked.flatMap((path) => pattern.exec(path)?.[0] ?? []))].toSorted()
}

test.each(['src', 'src/server'])('ARCHITECTURE.md shows every directory of %s', (parent) => {
  const picture = architecture.split(`\n${parent}/\n`)[1].split('```')[0]
  expect(picture.match(/[\w-]+(?=\/ )/g).toSorted()).toEqual(listDirectories(parent))
})

test('test/README.md has one row for every directory of tests', () => {
  const table = pages.get('test/README.md').split('\n## ')[0]
  expect(table.match(/(?<=^\| `test\/)[\w-]+/gm).toSorted()).toEqual(listDirectories('test'))
})
