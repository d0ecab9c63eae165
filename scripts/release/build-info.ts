import { buildCommit } from '../build-commit.ts'
import { sourceDate } from './tools.ts'

/** Returns the commit and timestamp that are embedded in every artefact. */
export function buildInfo(): { readonly commit: string; readonly created: string } {
  return {
    commit: buildCommit() ?? '',
    created: new Date(Number(sourceDate()) * 1_000).toISOString(),
  }
}
