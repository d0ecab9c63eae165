// @ts-expect-error -- The package has no type declarations.
import parseVersion from 'semver/functions/parse.js'
import { compareNaturally } from '#std/natural-order.ts'

interface Version {
  compare(other: Version): number
}

const parse = parseVersion as (version: string) => Version | null

/** Compares by the precedence of Semantic Versioning. An invalid version is never newer. */
export function isNewerVersion(version: string, other: string): boolean {
  const [left, right] = [parse(version), parse(other)]
  return left !== null && right !== null && left.compare(right) > 0
}

/** Sorts versions by the same precedence, lowest first. Invalid versions precede all others. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [parse(a), parse(b)]
  const order = left && right ? left.compare(right) : Number(left !== null) - Number(right !== null)
  return order || compareNaturally(a, b)
}
