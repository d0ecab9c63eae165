import { statSync } from 'node:fs'
import { join } from 'node:path'
import { DOWNLOAD_PATH } from '#io/net/http/port-routes.ts'
import { toError } from '#std/errors.ts'
import { getUpdatePaths } from '../install/update-state.ts'
import { checkSpace } from './check-space.ts'
import { downloadFile } from './download-file.ts'
import type { Release } from './select-release.ts'
import { downloadNode } from './upgrade-node.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

/** The verified files of a release. */
export interface DownloadedRelease {
  readonly path: string
  /** The archive of a newer Node.js, or why it is missing. Undefined if none is needed. */
  readonly node: string | Error | undefined
}

/** Writes only to the download directory, so it needs no installer lock. */
export async function downloadRelease(
  target: UpgradeTarget,
  { file }: Release,
): Promise<DownloadedRelease> {
  const directory = join(getUpdatePaths(target.names).downloads, 'piko')
  const partial = statSync(join(directory, file.sha256), { throwIfNoEntry: false })
  checkSpace(target, Math.max(0, (file.size ?? 0) - (partial?.size ?? 0)))
  const urlPath = `${DOWNLOAD_PATH}${file.name}?sha256=${file.sha256}`
  const path = await downloadFile({
    client: target.client,
    file: { ...file, urlPath, digest: file.sha256 },
    directory,
  })
  return { path, node: await downloadNode(target, path).catch(toError) }
}
