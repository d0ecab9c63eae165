import { readFileSync } from 'node:fs'
import type { StaticFile } from '../net/http/static-pages.ts'

/**
 * The files of a web UI, keyed by file name, as produced by scripts/build-pages.ts. `index.html` is
 * the entry point.
 */
export type PageFiles = Readonly<Record<string, StaticFile>>

/** The web UIs included in this build. */
export interface BuiltPages {
  /** The dashboard served on the admin port. */
  readonly dashboard: PageFiles
  /** The agent's web UI. */
  readonly agent: PageFiles
}

/** The UI files as JSON, inlined by scripts/bundle-program.ts because a bundle is a single file. */
declare const PIKO_PAGES: string | undefined

/** Returns the web UIs. They contain no files in a source tree that has not been built. */
export function builtPages(): BuiltPages {
  return typeof PIKO_PAGES === 'undefined'
    ? readPagesFromDist()
    : (JSON.parse(PIKO_PAGES) as BuiltPages)
}

/** Reads the UI files that the build writes to `dist`. Used when running from source. */
function readPagesFromDist(): BuiltPages {
  try {
    const path = new URL('../../../dist/pages.json', import.meta.url)
    return JSON.parse(readFileSync(path, 'utf8')) as BuiltPages
  } catch {
    return { dashboard: {}, agent: {} }
  }
}
