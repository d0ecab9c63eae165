import { spawnSync } from 'node:child_process'
import { openSync } from 'node:fs'
import { LOCAL_MACHINE as machine } from './machine.ts'

/**
 * Every change of an installation runs under `flock LOCK_PATH`, and inherits the locked descriptor.
 * An upgrade releases this lock while it waits for the network, and holds UPGRADE_LOCK_PATH
 * throughout, so that two upgrades never write the same download.
 */
export const LOCK_PATH = '/run/piko-install.lock'
const UPGRADE_LOCK_PATH = '/run/piko-upgrade.lock'

export const WAITING_NOTE = 'Waiting for another piko install, upgrade or uninstall to finish.\n'

/** Lets other commands change any installation while `action` runs. */
export async function withoutInstallerLock<Result>(
  action: () => Result | Promise<Result>,
): Promise<Result> {
  const descriptors = machine
    .list('/proc/self/fd')
    .filter((name) => machine.lstat?.(`/proc/self/fd/${name}`)?.target === LOCK_PATH)
    .map(Number)
  for (const descriptor of descriptors) flock(descriptor, '-u')
  try {
    return await action()
  } finally {
    for (const descriptor of descriptors) flock(descriptor, '-x')
  }
}

/** Waits for any other upgrade, and excludes later ones until this process exits. */
export async function lockUpgrades(warn: (text: string) => void): Promise<void> {
  const descriptor = openSync(UPGRADE_LOCK_PATH, 'w', 0o600)
  if (flock(descriptor, '-n')) return
  warn(WAITING_NOTE)
  await withoutInstallerLock(() => flock(descriptor, '-x'))
}

/** Node.js lacks flock(2). A lock belongs to the open file, so a child process can change it. */
function flock(descriptor: number, flag: '-x' | '-n' | '-u'): boolean {
  const { status, error } = spawnSync('flock', [flag, '0'], { stdio: [descriptor] })
  if (status !== 0 && flag !== '-n') throw new Error(`flock ${flag} failed`, { cause: error })
  return status === 0
}
