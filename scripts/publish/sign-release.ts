import { join } from 'node:path'
import { CHECKSUMS_FILE } from '../release/checksums.ts'
import type { ReleaseSettings } from '../release/release-settings.ts'
import { requireTool, run } from '../release/tools.ts'
import { resolvePushed } from './oci-registry.ts'

/**
 * Signs the pushed image and charts by digest, and the checksums of all files. cosign uses the
 * workflow's identity (keyless signing), unless COSIGN_KEY names a key.
 */
export function signRelease(release: ReleaseSettings): void {
  requireTool('cosign', 'see https://github.com/sigstore/cosign')
  const { image, charts } = resolvePushed(release)
  run('cosign', ['sign', '--yes', '--recursive', image])
  for (const chart of charts) run('cosign', ['sign', '--yes', chart])
  const checksums = join(release.directory, CHECKSUMS_FILE)
  run('cosign', ['sign-blob', '--yes', '--bundle', `${checksums}.sigstore.json`, checksums])
}
