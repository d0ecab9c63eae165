import { createHash } from 'node:crypto'
import { UsageError } from '#io/command/usage.ts'

/** The names and paths of one service. They match the units in deploy/systemd. */
export interface ServiceNames {
  readonly program: 'server' | 'agent'
  readonly description: string
  readonly unit: string
  readonly user: string
  /** A symlink to the active slot's copies of secrets and of files named by flags. */
  readonly privateDir: string
  /** The directory under /var/lib that systemd creates if the settings have no state_dir. */
  readonly stateDirName: string
}

export const SERVER_SERVICE_NAMES: ServiceNames = {
  program: 'server',
  description: 'Piko node',
  unit: 'piko-server.service',
  user: 'piko-server',
  privateDir: '/etc/piko-server.d',
  stateDirName: 'piko',
}

const USER_NAME_LENGTH_MAX = 31

export function getAgentServiceNames(name: string): ServiceNames {
  if (!/^\w[\w.-]{0,63}$/.test(name)) {
    const nameRule = 'up to 64 letters, digits, dots, - and _'
    throw new UsageError(
      `${JSON.stringify(name)} is not a valid service name; set --name to ${nameRule}`,
    )
  }
  const id = `piko-agent-${name}`
  const isValidUserName = id.length <= USER_NAME_LENGTH_MAX && !id.includes('.')
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 12)
  return {
    program: 'agent',
    description: `Piko agent ${name}`,
    unit: `piko-agent@${name}.service`,
    user: isValidUserName ? id : `piko-agent-${hash}`,
    privateDir: `/etc/${id}.d`,
    stateDirName: id,
  }
}

/** Returns the NAME in piko-agent@NAME. */
export function getInstanceName({ unit }: ServiceNames): string {
  return unit.slice(unit.indexOf('@') + 1, -'.service'.length)
}

export function defaultStateDir({ stateDirName }: ServiceNames): string {
  return `/var/lib/${stateDirName}`
}
