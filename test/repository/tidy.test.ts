import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { expect, test } from 'vitest'

/**
 * Style as a test: what a reviewer would otherwise have to say (CONTRIBUTING.md). Each check lists
 * the offending places, so a failure reads like a review.
 */

const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], {
  encoding: 'utf8',
})
  .split('\n')
  .filter((path) => path !== '' && existsSync(path))

const typescript = files.filter((path) => /\.tsx?$/.test(path))
const sources = new Map(typescript.map((path) => [path, readFileSync(path, 'utf8')]))

const isTest = (path: string) => path.startsWith('test/') || path.endsWith('.test.ts')

/** Every line of every TypeScript file but this one, as `path:line text`. */
function* lines(): Generator<{ path: string; place: string; text: string }> {
  for (const [path, source] of sources) {
    if (path === 'test/repository/tidy.test.ts') continue
    const rows = source.split('\n')
    for (const [index, text] of rows.entries()) yield { path, place: `${path}:${index + 1}`, text }
  }
}

function placesOf(pattern: RegExp, only: (path: string) => boolean = () => true): string[] {
  return [...lines()]
    .filter(({ path, text }) => only(path) && pattern.test(text))
    .map(({ place, text }) => `${place} ${text.trim()}`)
}

test('lines fit in 100 columns', () => {
  // The formatter does not break an import of one name, or the first line of a test.
  const exempt = /^import |^\s*(\w+(\.\w+(\(.*\))?)?|\]\))\(['"`].*['"`], .*(=> \{|async \(\{)$/
  expect(placesOf(new RegExp(`^(?!${exempt.source}).{101,}$`))).toEqual([])
})

test('file names are kebab-case and not generic (utils, helpers, types)', () => {
  const vague = /^(utils?|helpers?|common|misc|types|constants|shared)\b/
  const bad = typescript.filter((path) => {
    const name = basename(path)
    return (
      !/^[a-z0-9]+(-[a-z0-9]+)*(\.(test|config|bench|d))?\.tsx?$/.test(name) || vague.test(name)
    )
  })
  expect(bad).toEqual([])
})

test('every source file is an entry point or is imported by another file', () => {
  const reached = new Set(['src/main.ts', 'src/sdk/index.ts'])
  for (const [path, source] of sources) {
    for (const match of source.matchAll(/(?:from|import)\s*\(?\s*'([.#][^']+)'/g)) {
      const target = match[1] as string
      reached.add(target.startsWith('#') ? `src/${target.slice(1)}` : join(dirname(path), target))
    }
  }
  const dead = typescript.filter((path) => path.startsWith('src/') && !isTest(path))
  expect(dead.filter((path) => !reached.has(path))).toEqual([])
})

test('no import climbs more than three directories', () => {
  expect(placesOf(/(from|import) ?\(?'(\.\.\/){4}/)).toEqual([])
})

test('every path pattern in the dependency-cruiser rules matches an existing file', async () => {
  const { default: rules } = await import('../../.dependency-cruiser.cjs')
  const missing = rules.forbidden.flatMap(({ name, from, to }) =>
    [from.path, to.path]
      .flat()
      .filter((pattern) => pattern?.startsWith('^src/') && !pattern.includes('$1'))
      .filter((pattern) => !typescript.some((file) => new RegExp(pattern).test(file)))
      .map((pattern) => `${name}: ${pattern}`),
  )
  expect(missing).toEqual([])
})

const BANNED: readonly (readonly [RegExp, string])[] = [
  [/\b(TODO|FIXME|XXX|HACK)\b/, 'open an issue instead'],
  [/\bfor now\b/i, 'build the real thing'],
  [/@ts-(ignore|nocheck)/, 'fix the type'],
  [/(eslint|oxlint)-disable(?!-next-line .* -- \S)/, 'disable one line, and say why after --'],
  [/\bas any\b/, 'name the type'],
  [/^\s*(export )?(const )?enum\b/, 'use a union or `as const`'],
  [/\b(class|interface) \w+Impl\b/, 'name what it does'],
  [/\binterface I[A-Z]\w+/, 'no I-prefix'],
]

test.each(BANNED)('the source never contains the banned pattern %s: %s', (pattern) => {
  expect(placesOf(pattern)).toEqual([])
})

test('only src/core/protocol/error-strings.ts searches the text of an error for words', () => {
  const search =
    /\b(?:message|error|reason)\.(?:includes|startsWith|endsWith|split)\(['`][^'`]*\w \w/
  const isSource = (path) => /^(src|dashboard)\//.test(path) && !isTest(path)
  // The YAML library's errors have no code that is specific enough.
  const places = placesOf(search, isSource).filter((place) => !place.includes('parse-yaml.ts'))
  expect(places).toEqual([])
})

test('tests do not sleep, and do not use .skip, .only or .todo', () => {
  expect(
    placesOf(/\bsleep\(|(?<!socket\.)setTimeout\(|timers\/promises|\.(skip|only|todo)\(/, isTest),
  ).toEqual([])
})

test('no file contains merge conflict markers', () => {
  const text = files.filter((path) => !/\.(png|ico)$/.test(path))
  const found = text.filter((path) => /^(<{7}|>{7}) /m.test(readFileSync(path, 'utf8')))
  expect(found).toEqual([])
})

test("no file contains a path inside a developer's home directory", () => {
  const text = files.filter((path) => !path.startsWith('test/tidy') && !/\.(png|ico)$/.test(path))
  const found = text.filter((path) => /\/(home|root|Users)\/\w/.test(readFileSync(path, 'utf8')))
  expect(found).toEqual([])
})
