import { getBuildCommit } from '../build-commit.ts'
import { getSourceDateEpoch } from './tools.ts'

/** Returns the commit and timestamp that are embedded in every artefact. */
export function getBuildInfo(): { readonly commit: string; readonly created: string } {
  return {
    commit: getBuildCommit() ?? '',
    created: new Date(Number(getSourceDateEpoch()) * 1_000).toISOString(),
  }
}
