import { VERSION } from '#std/version.ts'

/** Identifies this build of Piko. */
export interface BuildInfo {
  readonly version: string
  /** The Git commit that Piko was built from, if the build recorded it. */
  readonly commit?: string
  /** The repository of a release's image, such as ghcr.io/example/piko. Other builds have none. */
  readonly image?: string
}

/**
 * Build metadata as JSON, inlined by scripts/bundle-program.ts because a bundle is a single file.
 */
declare const PIKO_BUILD: string | undefined

/** Returns the bundle's source code. Defined by the bundle's loader (scripts/bundle-chunks.ts). */
declare const PIKO_TEXT: (() => string) | undefined

/**
 * Returns the source of the running bundle exactly as it was built, or undefined when running from
 * a source tree. Reading the bundle's file would not work: an upgrade replaces the file, the
 * container image rewrites its first line, and a standalone executable has no such file.
 */
export function getBundleSource(): string | undefined {
  return typeof PIKO_TEXT === 'undefined' ? undefined : PIKO_TEXT()
}

/** Returns the package version and, in a bundle, the commit it was built from. */
export function buildInfo(): BuildInfo {
  if (typeof PIKO_BUILD === 'undefined') return { version: VERSION }
  return JSON.parse(PIKO_BUILD) as BuildInfo
}

/** Formats the version for display, e.g. `2.0.0 (750e6f9ae2cd)`. */
export function formatVersion(): string {
  const { version, commit } = buildInfo()
  return commit === undefined ? version : `${version} (${commit})`
}
