import { readFileSync } from 'node:fs'
import type { StaticFile } from './net/http/static-pages.ts'

/**
 * The files of a web page by their names, as the build made them (scripts/build-pages.ts);
 * `index.html` is the first.
 */
export type PageFiles = Readonly<Record<string, StaticFile>>

/** The pages of this build. */
export interface BuiltPages {
  /** The dashboard of the admin port. */
  readonly dashboard: PageFiles
  /** The page of an agent. */
  readonly agent: PageFiles
}

/** JSON in a bundle (scripts/bundle-program.ts), which has no files beside it. */
declare const PIKO_PAGES: string | undefined

/** The pages; without files in a source tree that was not built. */
export function builtPages(): BuiltPages {
  return typeof PIKO_PAGES === 'undefined' ? pagesOfBuild() : (JSON.parse(PIKO_PAGES) as BuiltPages)
}

/** The build writes them to `dist` for a program that runs from its sources. */
function pagesOfBuild(): BuiltPages {
  try {
    const path = new URL('../dist/pages.json', import.meta.url)
    return JSON.parse(readFileSync(path, 'utf8')) as BuiltPages
  } catch {
    return { dashboard: {}, agent: {} }
  }
}
