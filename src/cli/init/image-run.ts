import { existsSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { shellQuote } from '#std/shell-quote.ts'
import { UsageError } from '#io/command/usage.ts'
import { formatImage } from './image-reference.ts'
import type { Plan } from './next-steps.ts'
import type { InitConfig } from './settings.ts'

const MOUNT_FLAGS = '--volume "$PWD:/work" --workdir /work'
/** The subdirectory for saved logins, since a container has no persistent home directory. */
const LOGINS_DIR = '.config'

/** Whether this process runs in Piko's image, which unlike any host has no shell. */
export function isInImage(): boolean {
  return existsSync('/usr/share/piko') && !existsSync('/bin/sh')
}

/** Explains how to run `piko init` from the image. */
export function formatRunHint({ image }: InitConfig): string {
  return `add your flags to this command, and run it in a directory that you own:

    docker run --rm --user "$(id -u):$(id -g)" ${MOUNT_FLAGS} ${quoteImage(image)} init`
}

/**
 * Returns `--dir` relative to the host directory that is mounted in the container. Throws if the
 * files would be deleted with the container.
 */
export function findHostDir(config: InitConfig): string {
  const dir = resolve(config.dir)
  const mountPoint = findPersistentMount(dir, readFileSync('/proc/self/mountinfo', 'utf8'))
  if (mountPoint !== undefined) return relative(mountPoint, dir) || '.'
  throw new UsageError(
    `${dir} is not mounted from the host, so the keys would be lost with the container; ` +
      formatRunHint(config),
  )
}

/** Returns the mount point above `dir`, if it outlives the container. See proc_pid_mountinfo(5). */
function findPersistentMount(dir: string, mountInfo: string): string | undefined {
  const mounts = mountInfo.trim().split('\n').map(parseMount)
  // A later mount hides the earlier ones. The container's root, `/`, never matches.
  const mount = mounts.findLast(({ point }) => `${dir}/`.startsWith(`${point}/`))
  if (mount === undefined) return undefined
  const isOwnTmpfs = mount.type === 'tmpfs' && mount.root === '/'
  const isAnonymousVolume = /\/[\da-f]{64}\/_data$/.test(mount.root)
  return isOwnTmpfs || isAnonymousVolume ? undefined : mount.point
}

function parseMount(line: string): Record<'root' | 'point' | 'type', string> {
  const fields = line
    .split(' ')
    .map((field) =>
      field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
        String.fromCodePoint(Number.parseInt(octal, 8)),
      ),
    )
  const [root = '', point = ''] = fields.slice(3)
  return { root, point, type: fields[fields.indexOf('-') + 1] ?? '' }
}

/**
 * Adds a first step that makes the other steps work on a host without Piko. The container is
 * read-only, so that writing a file outside the mount fails, instead of losing the file. It gets a
 * terminal only if nothing is redirected, because Docker's terminal merges stdout and stderr.
 */
export function addShellFunction(plan: Plan, { dir, image }: InitConfig): Plan {
  const flags = [
    '$tty --rm --read-only --network host',
    `--user ${process.getuid?.()}:${process.getgid?.()} ${MOUNT_FLAGS}`,
    String.raw`$(env | sed -n 's/^\(PIKO_[A-Z_]*\)=.*/--env \1/p')`,
    `--env XDG_CONFIG_HOME=${shellQuote(join('/work', dir, LOGINS_DIR))}`,
  ]
  const setTty = 'local tty=; [ -t 0 ] && [ -t 1 ] && [ -t 2 ] && tty=-it'
  const step = `Stay in the directory that you mounted. In each terminal, make "piko" run the image:

    piko() { ${setTty}; docker run ${flags.join(' ')} ${quoteImage(image)} "$@"; }`
  return { ...plan, secrets: [...plan.secrets, `${LOGINS_DIR}/`], steps: [step, ...plan.steps] }
}

function quoteImage(image: string): string {
  return shellQuote(formatImage(image))
}
