import { VERSION } from './std/version.ts'

/** Which Piko this is. */
export interface BuildInfo {
  readonly version: string
  /** The commit that it was built from; undefined where the build knew none. */
  readonly commit?: string
}

/** JSON in a bundle (scripts/bundle-program.ts), which has no files beside it. */
declare const PIKO_BUILD: string | undefined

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
