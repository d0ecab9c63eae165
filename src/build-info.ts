import { VERSION } from './std/version.ts'

/** Which Piko this is. */
export interface BuildInfo {
  readonly version: string
  /** The commit that it was built from; undefined where the build knew none. */
  readonly commit?: string
}

/** JSON in a bundle (scripts/bundle-program.ts), which has no files beside it. */
declare const PIKO_BUILD: string | undefined

/** The loader of a bundle provides it (scripts/bundle-chunks.ts). */
declare const PIKO_TEXT: (() => string) | undefined

/**
 * The bundle that runs, as the build wrote it; undefined in a source tree. Its file would not do:
 * an upgrade replaces it, the image changes its first line, and an executable has none.
 */
export function bundleText(): string | undefined {
  return typeof PIKO_TEXT === 'undefined' ? undefined : PIKO_TEXT()
}

/** The package's version, and in a bundle the commit that it was built from. */
export function buildInfo(): BuildInfo {
  if (typeof PIKO_BUILD === 'undefined') return { version: VERSION }
  return JSON.parse(PIKO_BUILD) as BuildInfo
}

/** `0.4.0 (750e6f9ae2cd)` */
export function versionText(): string {
  const { version, commit } = buildInfo()
  return commit === undefined ? version : `${version} (${commit})`
}
