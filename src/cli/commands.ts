import type { Command } from '#io/command/command.ts'
import { beginsWith } from './find-command.ts'

/**
 * A lazily imported module of commands, paired with the leading words of its command names and
 * aliases.
 */
type CommandModule = readonly [
  prefixes: readonly string[],
  load: () => Promise<{ readonly COMMANDS: readonly Command[] }>,
]

/** The command modules, in the order that help lists them. */
const COMMAND_MODULES: readonly CommandModule[] = [
  [['http', 'tcp'], () => import('./commands/share-commands.ts')],
  [['init'], () => import('./init/init-command.ts')],
  [['server'], () => import('./commands/server-command.ts')],
  [['agent', 'enroll'], () => import('./commands/agent-commands.ts')],
  [['install', 'uninstall', 'upgrade'], () => import('./commands/install-commands.ts')],
  [['release'], () => import('./release/sign-command.ts')],
  [['release'], () => import('./release/sign-rollback-command.ts')],
  [['release'], () => import('./resources/release.ts')],
  [['rollout'], () => import('./resources/rollout.ts')],
  [['forward'], () => import('./commands/forward-commands.ts')],
  [['status'], () => import('./resources/status.ts')],
  [['endpoint'], () => import('./resources/endpoint.ts')],
  [['tunnel'], () => import('./resources/tunnel.ts')],
  [['listener'], () => import('./resources/listener.ts')],
  [['device'], () => import('./resources/device.ts')],
  [['join-key'], () => import('./resources/join-key.ts')],
  [['rule'], () => import('./resources/rule.ts')],
  [['service'], () => import('./resources/service.ts')],
  [['port'], () => import('./resources/port.ts')],
  [['account'], () => import('./resources/account.ts')],
  [['tenant'], () => import('./resources/tenant.ts')],
  [['certificate'], () => import('./resources/certificate.ts')],
  [['capture'], () => import('./resources/capture.ts')],
  [['request'], () => import('./resources/request.ts')],
  [['event'], () => import('./resources/event.ts')],
  [['node'], () => import('./resources/node.ts')],
  [['cluster'], () => import('./resources/cluster.ts')],
  [['problem'], () => import('./resources/problem.ts')],
  [['usage'], () => import('./resources/usage.ts')],
  [['limit', 'ban'], () => import('./resources/limit.ts')],
  [['backup'], () => import('./commands/backup-commands.ts')],
  [['status', 'server status'], () => import('./commands/status-commands.ts')],
  [['login', 'logout', 'context'], () => import('./commands/context-commands.ts')],
  [['key'], () => import('./commands/key-commands.ts')],
  [['key'], () => import('./resources/key.ts')],
  [['token'], () => import('./commands/token-commands.ts')],
  [['token'], () => import('./resources/token.ts')],
  [['whoami', 'token'], () => import('./commands/identity-commands.ts')],
  [['health'], () => import('./commands/health-command.ts')],
  [['doctor', 'server doctor'], () => import('./commands/doctor-commands.ts')],
  [['cluster demo', 'test'], () => import('./commands/test-cluster-command.ts')],
  [['config'], () => import('./commands/config-commands.ts')],
  [['config openapi'], () => import('./resources/openapi.ts')],
  [['cluster bench', 'bench'], () => import('./commands/bench-command.ts')],
  [
    ['completion'],
    async () =>
      (await import('./commands/completion-command.ts')).createCompletionModule(loadAllCommands),
  ],
  [['version'], () => import('./commands/version-command.ts')],
]

/** Loads every command, for the help overview, suggestions and shell completion. */
export async function loadAllCommands(): Promise<readonly Command[]> {
  return loadCommands(COMMAND_MODULES)
}

/** Loads only the commands that could match these leading words. */
export async function loadMatchingCommands(words: readonly string[]): Promise<readonly Command[]> {
  const matchesPrefix = (prefix: string): boolean => beginsWith(words, prefix.split(' '))
  return loadCommands(COMMAND_MODULES.filter(([prefixes]) => prefixes.some(matchesPrefix)))
}

async function loadCommands(modules: readonly CommandModule[]): Promise<readonly Command[]> {
  const loadedModules = await Promise.all(modules.map(async ([, load]) => load()))
  return loadedModules.flatMap(({ COMMANDS }) => COMMANDS)
}
