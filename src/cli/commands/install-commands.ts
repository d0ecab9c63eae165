import { agentConfig } from '#agent/settings.ts'
import { parseFlags } from '#io/config/read/flags.ts'
import { configFlags } from '#io/config/read/load-config.ts'
import { path } from '#io/config/schema/file-fields.ts'
import { flag, parseBoolean } from '#io/config/schema/number-fields.ts'
import { type Section, section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { LINUX_NODE } from '#io/release/linux-node.ts'
import { serverConfig } from '#server/settings.ts'
import type { Command, CommandContext } from '#io/command/command.ts'
import { definePlainCommand, hideSecrets } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import {
  readAgentWithListener,
  readAgentWithoutListener,
} from '#installer/install/change-listeners.ts'
import { readInstalledAgents } from '#installer/install/installed-agents.ts'
import { LOCAL_MACHINE as machine } from '#installer/install/machine.ts'
import { type InstallInvocation, readServerService } from '#installer/install/read-service.ts'
import { getDetachedArguments, runDetached } from '#installer/install/run-detached.ts'
import { getAgentServiceNames, SERVER_SERVICE_NAMES } from '#installer/install/service-names.ts'
import type { Service } from '#installer/install/service.ts'
import { applySteps, checkSystemd, formatSteps, hasSystemd } from '#installer/install/systemd.ts'
import { UNIT_DIR } from '#installer/install/unit-file.ts'
import { updateFlags } from '#installer/install/update-flags.ts'
import { UsageError } from '#io/command/usage.ts'

const dryRunFlag = flag({ basic: true, help: 'Print the steps without changing anything.' })

interface InstallOptions extends Omit<Command, 'sections' | 'execute'> {
  readonly flags: Section
  /** The settings to list in the help. */
  readonly root: Section
  readonly read: (invocation: InstallInvocation) => Service
}

/**
 * Defines a `piko install` command. Flag parsing is left to the `read` callback, because the valid
 * flags depend on the positional arguments.
 */
function defineInstallCommand({ flags, root, read, ...helpInfo }: InstallOptions): Command {
  const sections = [flags, root, configFlags]
  return {
    ...helpInfo,
    sections,
    async execute(rawArgv, context) {
      hideSecrets(helpInfo.words, { argv: rawArgv, sections, context })
      const argv =
        getDetachedArguments(context) ??
        rawArgv.map((word) => word.replace(/^--(?=join-key-file(=|$))/, '--connect.'))
      const dryRunValue = parseFlags(sections, argv).flags.get('dry-run')?.at(-1)?.text ?? 'false'
      const isDryRun = parseBoolean(dryRunValue) !== false
      if (!isDryRun) checkSystemd()
      const service = read({
        argv,
        installFlags: flags,
        env: context.env,
        cwd: process.cwd(),
        machine,
      })
      const { runInstall } = await import('#installer/install/run-install.ts')
      return runInstall(service, { argv, isDryRun }, context)
    },
  }
}

const installServerCommand = defineInstallCommand({
  words: ['install', 'server'],
  arguments: '',
  summary: 'Install a node as a systemd service',
  description:
    'Creates a user and a unit, installs this program as /usr/local/bin/piko, starts the node ' +
    'and waits until it is ready. The configuration and state stay where they are. Run it ' +
    'again to upgrade; a failed upgrade is rolled back. Requires root.',
  examples: [
    'piko install server --config.path piko/server.yaml',
    'piko install server --config.path piko/server.yaml --dry-run',
  ],
  flags: section({ dryRun: dryRunFlag }),
  root: serverConfig,
  read: readServerService,
})

const installAgentCommand = defineInstallCommand({
  words: ['install', 'agent'],
  arguments: '[http|tcp|tls|network <endpoint>] [<addr>]',
  summary: 'Install an agent as a systemd service',
  description:
    'Accepts the arguments and flags of "piko agent". Creates a user and a unit, installs this ' +
    'program as /usr/local/bin/piko, starts the agent and waits for its tunnels. Secrets ' +
    '(from flags or variables) and any files passed in flags are copied to a directory that ' +
    'only the service can read. Run it again to upgrade; a failed upgrade is rolled back. ' +
    'If an agent with the same enrolled name and URL is installed, the listener is added to it. ' +
    'Requires root.',
  examples: [
    'piko install agent http pump-17 8080 --join-key-file key',
    'piko install agent --config.path agent.yaml --name shop',
  ],
  flags: section({
    name: text({
      ifEmpty: 'refused',
      basic: true,
      help: 'The NAME in piko-agent@NAME. Defaults to the endpoint or file name.',
    }),
    joinKeyFile: path({
      ifEmpty: 'harmless',
      basic: true,
      help: "Short for --connect.join-key-file. The agent enrolls under its endpoint's name.",
    }),
    ...updateFlags.fields,
    dryRun: dryRunFlag,
  }),
  root: agentConfig,
  read: readAgentWithListener,
})

/** Removes the agent with this name, or the node if `agentName` is undefined. */
async function uninstall(
  agentName: string | undefined,
  isDryRun: boolean,
  context: CommandContext,
): Promise<number> {
  const names = agentName === undefined ? SERVER_SERVICE_NAMES : getAgentServiceNames(agentName)
  if (!isDryRun) checkSystemd()
  const { planUninstall } = await import('#installer/install/uninstall-plan.ts')
  const { steps, summary } = planUninstall(names, machine)
  if (!isDryRun && getDetachedArguments(context) === undefined) {
    const nameFlags = agentName === undefined ? [] : [`--name=${agentName}`]
    return runDetached(['uninstall', names.program, ...nameFlags], [], context)
  }
  if (!isDryRun) applySteps(steps)
  context.print(isDryRun ? formatSteps(steps) : summary)
  return ExitCode.ok
}

const UNINSTALL_DESCRIPTION =
  'Stops the service and removes its unit and copied secrets. The state, configuration file ' +
  'and user are kept. The last service also takes with it any Node.js that the installer ' +
  'downloaded or copied, and /usr/local/bin/piko if it needs that Node.js. Requires root.'

const uninstallServerCommand = definePlainCommand({
  words: ['uninstall', 'server'],
  arguments: '',
  summary: "Remove a node's systemd service, keeping its state",
  description: UNINSTALL_DESCRIPTION,
  examples: ['piko uninstall server'],
  flags: section({ dryRun: dryRunFlag }),
  run: async ({ flags, context }) => uninstall(undefined, flags.dryRun, context),
})

const uninstallAgentCommand = definePlainCommand({
  words: ['uninstall', 'agent'],
  arguments: '',
  summary: "Remove an agent's systemd service, keeping its state",
  description: UNINSTALL_DESCRIPTION,
  examples: [
    'piko uninstall agent',
    'piko uninstall agent --name shop',
    'piko uninstall agent --endpoint pump-17--ssh',
  ],
  flags: section({
    name: text({
      ifEmpty: 'refused',
      basic: true,
      help: 'Name of the service, if several are installed.',
    }),
    endpoint: text({
      ifEmpty: 'refused',
      basic: true,
      help: "Remove only this endpoint's listener. The service is removed with its last listener.",
    }),
    dryRun: dryRunFlag,
  }),
  run: async ({ flags, context }) =>
    flags.endpoint === ''
      ? uninstall(flags.name || findOnlyAgent(), flags.dryRun, context)
      : removeListener(flags, context),
})

async function removeListener(
  {
    name,
    endpoint,
    dryRun: isDryRun,
  }: Readonly<{ name: string; endpoint: string; dryRun: boolean }>,
  context: CommandContext,
): Promise<number> {
  if (!isDryRun) checkSystemd()
  const [agent, ...otherAgents] = readInstalledAgents(machine)
    .filter((installed) => name === '' || installed.name === name)
    .filter(({ listeners }) => listeners.some(({ endpointId }) => endpointId === endpoint))
  if (agent === undefined) {
    const hint = 'if the listener is in a configuration file, remove it there'
    throw new UsageError(`no agent was installed with the endpoint ${endpoint}; ${hint}`)
  }
  if (otherAgents.length > 0) throw new UsageError(`several agents serve ${endpoint}; set --name`)
  if (!isDryRun && getDetachedArguments(context) === undefined)
    return runDetached(
      ['uninstall', 'agent', `--name=${agent.name}`, `--endpoint=${endpoint}`],
      [],
      context,
    )
  if (agent.listeners.length === 1) return uninstall(agent.name, isDryRun, context)
  const { runInstall } = await import('#installer/install/run-install.ts')
  return runInstall(
    readAgentWithoutListener(agent, endpoint, machine),
    { argv: [], isDryRun },
    context,
  )
}

const upgradeCommand = definePlainCommand({
  words: ['upgrade'],
  arguments: '',
  summary: 'Upgrade an installed agent to the version of its server',
  description:
    'Downloads the version that the server offers, and restarts the agent with the same ' +
    'settings. If the agent pins a key, the build must be signed with it; otherwise the command ' +
    'trusts the server. It rolls back a version that crashes or does not reconnect, and installs ' +
    'an older one only for a signed rollback statement. Requires root, and an agent that ' +
    '"piko install" installed.',
  examples: ['piko upgrade', 'piko upgrade --name shop --check'],
  flags: section({
    name: text({
      ifEmpty: 'refused',
      basic: true,
      help: 'Name of the service, if several are installed.',
    }),
    check: flag({ basic: true, help: 'Print the available version without changing anything.' }),
    automatic: flag({
      help: 'Follow the rollout and skip a version that failed here, as the update timer does.',
    }),
    probation: flag({
      help: 'Restore the previous program if an update keeps crashing. systemd runs this.',
    }),
    pinnedNode: flag({
      help: 'Print the Node.js version and hashes that this build pins, as JSON.',
    }),
  }),
  async run({ flags, context }) {
    const { name: givenName, check: isCheck, automatic: isAutomatic } = flags
    if (flags.pinnedNode) {
      context.print(`${JSON.stringify(LINUX_NODE)}\n`)
      return ExitCode.ok
    }
    if (!hasSystemd())
      throw new Error(
        'piko upgrade needs systemd. In a container, deploy a newer image. Elsewhere, replace ' +
          'the program the way you installed it, and restart the agent',
      )
    checkSystemd()
    const name = givenName || findOnlyAgent()
    const names = getAgentServiceNames(name)
    if (!isCheck && getDetachedArguments(context) === undefined) {
      const mode = flags.probation ? '--probation' : `--automatic=${isAutomatic}`
      return runDetached(['upgrade', `--name=${name}`, mode], [], context)
    }
    if (flags.probation && !isCheck) {
      const { checkProbation } = await import('#installer/upgrade/check-probation.ts')
      return checkProbation(names, context)
    }
    const { runUpgrade } = await import('#installer/upgrade/run-upgrade.ts')
    return runUpgrade(names, { isCheck, isAutomatic }, context)
  },
})

function findOnlyAgent(): string {
  const units = machine.list(UNIT_DIR)
  const names = units.flatMap((unit) => /^piko-agent@(.+)\.service$/.exec(unit)?.[1] ?? [])
  if (names.length === 1) return names[0] as string
  throw new UsageError(
    names.length === 0
      ? 'no agent is installed'
      : `several agents are installed; set --name to one of ${names.join(', ')}`,
  )
}

export const COMMANDS: readonly Command[] = [
  installServerCommand,
  installAgentCommand,
  uninstallServerCommand,
  uninstallAgentCommand,
  upgradeCommand,
]
