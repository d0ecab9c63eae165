import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { Build } from '../releases/build.ts'
import { publicSurface } from '../releases/public-surface.ts'
import { releases } from '../releases/releases.ts'

/**
 * Whatever the latest release offered keeps working. When a test here fails, restore what is gone.
 * An intended break gets its remedy in docs/manage/upgrading and its lines in the list below.
 */
const BREAKS = 'test/releases/accepted-breaks.txt'
/** Changed RPC types that the latest release tolerates, so they need no upgrade note. */
const RPC_CHANGES = 'test/releases/compatible-rpc-changes.txt'
const UPGRADE_GUIDE = 'docs/manage/upgrading'

const LATEST = releases().at(-1)
const released = new Set(LATEST.facts)

/** Returns each paragraph's lines: a heading, and the facts that it explains. */
const readParagraphs = (path: string) =>
  readFileSync(path, 'utf8')
    .trim()
    .split('\n\n')
    .filter(Boolean)
    .map((paragraph) => paragraph.split('\n'))
const breaks = readParagraphs(BREAKS)
const rpcChanges = readParagraphs(RPC_CHANGES).flatMap(([, ...facts]) => facts)
const accepted = [...breaks.flatMap(([, ...facts]) => facts), ...rpcChanges]

let surface: Set<string>

beforeAll(async () => {
  const build = await Build.of()
  try {
    surface = new Set(await publicSurface(build))
  } finally {
    build.remove()
  }
  // Units and scripts start the program by its path, also when `bin` has moved to another file.
  for (const fact of released) {
    const [, path] = /^package program (.*)$/.exec(fact) ?? []
    if (path === undefined) continue
    if (spawnSync(process.execPath, [path, '--version']).status === 0) surface.add(fact)
    else surface.delete(fact)
  }
})

test(`this build keeps the public interface of ${LATEST.version}, except for accepted breaking changes`, () => {
  expect(released).toContain('command server')
  expect(LATEST.facts.filter((fact) => !surface.has(fact) && !accepted.includes(fact))).toEqual([])
})

test('each accepted breaking change names something that was released and no longer exists', () => {
  expect(accepted.filter((fact) => surface.has(fact) || !released.has(fact))).toEqual([])
})

test('only changes to RPCs are accepted without an upgrade note', () => {
  expect(rpcChanges.filter((fact) => !fact.startsWith('rpc '))).toEqual([])
})

test('each accepted breaking change has a heading in docs/manage/upgrading', () => {
  const pages = readdirSync(UPGRADE_GUIDE).map((name) =>
    readFileSync(join(UPGRADE_GUIDE, name), 'utf8'),
  )
  const headings = pages.join('\n').match(/^#+ .*$/gm)
  expect(headings).toEqual(expect.arrayContaining(breaks.map(([heading]) => heading)))
})
