import { execFileSync } from 'node:child_process'
import { lstatSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { LINUX_NODE } from '#io/release/linux-node.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { commandStep } from '../install/machine.ts'
import { applySteps } from '../install/systemd.ts'
import { getUpdatePaths } from '../install/update-state.ts'
import { checkSpace } from './check-space.ts'
import { downloadFile } from './download-file.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

const RUN_OPTIONS = {
  encoding: 'utf8',
  timeout: 20_000,
  killSignal: 'SIGKILL',
  stdio: 'pipe',
} as const

/**
 * Replaces the staged slot's Node.js, if install.sh downloaded it and the verified new program pins
 * a newer one. The signed program pins the archive's hash, so the registry is not trusted. After a
 * failure, the slot still has the previous Node.js.
 */
export async function upgradeNode(target: UpgradeTarget): Promise<void> {
  const { names, next, settings, client, isBundle } = target
  const node = join(next.programDir, 'node')
  if (settings?.node_mirror === undefined || !isBundle || !lstatSync(node).isFile()) return
  const args = [join(next.programDir, 'piko'), 'upgrade', '--pinned-node']
  const { version, sha512 } = JSON.parse(execFileSync(node, args, RUN_OPTIONS)) as typeof LINUX_NODE
  if (!isNewerVersion(version, execFileSync(node, ['--version'], RUN_OPTIONS))) return
  // The archive is smaller than the binary, and both may be on one file system.
  const { size } = lstatSync(node)
  checkSpace(target, 2 * size)
  const packageName = `node-linux-${process.arch}`
  const archive = await downloadFile({
    client: client.withRegistry(settings.node_mirror),
    file: {
      name: `Node.js ${version}`,
      size,
      urlPath: `/${packageName}/-/${packageName}-${version}.tgz`,
      digest: Buffer.from(sha512[process.arch as keyof typeof sha512], 'base64').toString('hex'),
    },
    directory: join(getUpdatePaths(names).downloads, 'node'),
  })
  const newNode = `${node}.new`
  try {
    applySteps([
      commandStep('sh', '-c', 'tar -xzOf "$0" package/bin/node > "$1"', archive, newNode),
      commandStep('chmod', '755', newNode),
    ])
    execFileSync(newNode, args, RUN_OPTIONS)
    // A rename, because the old file is a hard link to the running agent's.
    applySteps([commandStep('mv', '-f', newNode, node)])
  } finally {
    rmSync(newNode, { force: true })
  }
}
