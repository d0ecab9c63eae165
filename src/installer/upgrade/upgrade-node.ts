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
import { classifyFailure, UpgradeError } from './upgrade-error.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

const RUN_OPTIONS = {
  encoding: 'utf8',
  timeout: 20_000,
  killSignal: 'SIGKILL',
  stdio: 'pipe',
} as const
const PIN_ARGUMENTS = ['upgrade', '--pinned-node']

/**
 * Downloads Node.js, if install.sh downloaded the installed one and the verified `program` pins a
 * newer one. The signed program pins the archive's hash, so the registry is not trusted.
 */
export async function downloadNode(
  target: UpgradeTarget,
  program: string,
): Promise<string | undefined> {
  const { names, active, settings, client, isBundle } = target
  const node = join(active.programDir, 'node')
  if (settings?.node_mirror === undefined || !isBundle || !lstatSync(node).isFile())
    return undefined
  const args = [program, ...PIN_ARGUMENTS]
  const { version, sha512 } = JSON.parse(execFileSync(node, args, RUN_OPTIONS)) as typeof LINUX_NODE
  if (!isNewerVersion(version, execFileSync(node, ['--version'], RUN_OPTIONS))) return undefined
  // The archive is smaller than the binary, and both may be on one file system.
  const { size } = lstatSync(node)
  checkSpace(target, 2 * size)
  const packageName = `node-linux-${process.arch}`
  return downloadFile({
    client: client.withRegistry(settings.node_mirror),
    file: {
      name: `Node.js ${version}`,
      size,
      urlPath: `/${packageName}/-/${packageName}-${version}.tgz`,
      digest: Buffer.from(sha512[process.arch as keyof typeof sha512], 'base64').toString('hex'),
    },
    directory: join(getUpdatePaths(names).downloads, 'node'),
  })
}

/** Replaces the staged slot's Node.js. After an error, which it returns, the previous one stays. */
export function replaceNode(
  { next }: UpgradeTarget,
  archive: string | Error,
): UpgradeError | undefined {
  const node = join(next.programDir, 'node')
  const newNode = `${node}.new`
  try {
    if (archive instanceof Error) throw archive
    applySteps([
      commandStep('sh', '-c', 'tar -xzOf "$0" package/bin/node > "$1"', archive, newNode),
      commandStep('chmod', '755', newNode),
    ])
    execFileSync(newNode, [join(next.programDir, 'piko'), ...PIN_ARGUMENTS], RUN_OPTIONS)
    // A rename, because the old file is a hard link to the running agent's.
    applySteps([commandStep('mv', '-f', newNode, node)])
    return undefined
  } catch (cause) {
    return new UpgradeError(classifyFailure(cause), 'Node.js was not upgraded', { cause })
  } finally {
    rmSync(newNode, { force: true })
  }
}
