// @ts-expect-error -- The package has no type declarations.
import greaterThan from 'semver/functions/gt.js'

/** Compares by the precedence of Semantic Versioning. An invalid version is never newer. */
export function isNewerVersion(version: string, other: string): boolean {
  try {
    return (greaterThan as (left: string, right: string) => boolean)(version, other)
  } catch {
    return false
  }
}
