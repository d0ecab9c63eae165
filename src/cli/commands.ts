import { ACCESS_COMMANDS } from './commands/access-commands.ts'
import { ADMIN_COMMANDS } from './commands/admin-commands.ts'
import {
  agentHttpCommand,
  agentNetworkCommand,
  agentStartCommand,
  agentTcpCommand,
  agentTlsCommand,
} from './commands/agent-commands.ts'
import { BACKUP_COMMANDS } from './commands/backup-commands.ts'
import { benchHttpCommand } from './commands/bench-command.ts'
import { completionCommand } from './commands/completion-command.ts'
import { CONFIG_COMMANDS } from './commands/config-commands.ts'
import type { Command } from './command.ts'
import { doctorCommand, serverDoctorCommand } from './commands/doctor-commands.ts'
import { enrollCommand, ENROLLMENT_COMMANDS } from './commands/enrollment-commands.ts'
import { eventsCommand } from './commands/events-command.ts'
import {
  forwardSocksCommand,
  forwardStartCommand,
  forwardStdioCommand,
  forwardTcpCommand,
} from './commands/forward-commands.ts'
import { initCommand } from './commands/init-command.ts'
import { KEY_COMMANDS } from './commands/key-commands.ts'
import { LIST_COMMANDS } from './commands/list-commands.ts'
import { healthCommand } from './commands/health-command.ts'
import { serverCommand } from './commands/server-command.ts'
import { SERVICE_COMMANDS } from './commands/service-commands.ts'
import { STATUS_COMMANDS } from './commands/status-commands.ts'
import { testClusterCommand } from './commands/test-cluster-command.ts'
import { TOKEN_COMMANDS } from './commands/token-commands.ts'
import { versionCommand } from './commands/version-command.ts'

/** Every command, in the order in which help shows them. */
export const COMMANDS: readonly Command[] = [
  initCommand,
  serverCommand,
  agentHttpCommand,
  agentTcpCommand,
  agentTlsCommand,
  agentNetworkCommand,
  agentStartCommand,
  enrollCommand,
  forwardTcpCommand,
  forwardSocksCommand,
  forwardStdioCommand,
  forwardStartCommand,
  ...LIST_COMMANDS,
  eventsCommand,
  ...STATUS_COMMANDS,
  ...ADMIN_COMMANDS,
  ...ACCESS_COMMANDS,
  ...ENROLLMENT_COMMANDS,
  ...SERVICE_COMMANDS,
  ...BACKUP_COMMANDS,
  ...KEY_COMMANDS,
  ...TOKEN_COMMANDS,
  healthCommand,
  doctorCommand,
  serverDoctorCommand,
  testClusterCommand,
  ...CONFIG_COMMANDS,
  benchHttpCommand,
  completionCommand(() => COMMANDS),
  versionCommand,
]
