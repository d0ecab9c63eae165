import { join } from 'node:path'
import { type Command, definePlainCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { checkFlags } from './check-flags.ts'
import { generateKeys } from './generate-keys.ts'
import { formatNextSteps } from './next-steps.ts'
import { planCompose } from './plan-compose.ts'
import { planKubernetes } from './plan-kubernetes.ts'
import { planVm } from './plan-vm.ts'
import { type InitConfig, initFlags } from './settings.ts'
import { writeFiles } from './write-files.ts'

const PLANNERS = {
  vm: planVm,
  kubernetes: planKubernetes,
  compose: planCompose,
} as const satisfies Record<InitConfig['for'], unknown>

/** Reserved example domains (RFC 2606 §3). Let's Encrypt rejects contact addresses in them. */
const EXAMPLE_EMAIL = /[@.]example\.(com|net|org)$/i

const initCommand = definePlainCommand({
  words: ['init'],
  arguments: '',
  summary: 'Generate settings and keys for an Internet-facing node',
  description:
    'Writes a directory with server.yaml, keys, an admin token and a .gitignore for the ' +
    'secrets. With --for, it writes Helm values for three nodes, or a Compose file for one. ' +
    'The configuration enables ' +
    'HTTPS with automatic certificates and serves clients and agents on one port. Every ' +
    'endpoint requires a token, except those that people share as public-<account>--<name>. ' +
    'Prints the DNS records to create and the commands to run ' +
    'next. It never overwrites files or connects to the network.',
  examples: [
    'piko init --domain piko.example.com --email ops@example.com',
    'piko init --domain piko.example.com --email ops@example.com --dir /etc/piko',
    'piko init --domain piko.example.com --email ops@example.com --wildcard',
    'piko init --domain piko.example.com --email ops@example.com --for kubernetes',
    'piko init --domain piko.example.com --email ops@example.com --for compose',
  ],
  flags: initFlags,
  async run({ flags, givenFlags, context }) {
    checkFlags(flags, givenFlags)
    const isSudo = context.env['SUDO_USER'] !== undefined
    const plan = PLANNERS[flags.for](flags, await generateKeys(), isSudo)
    writeFiles(flags.dir, plan)
    const subject = flags.for === 'kubernetes' ? 'cluster' : 'node'
    context.print(`Wrote the settings and keys of a ${subject} to ${flags.dir}.\n\n`)
    if (isSudo && flags.for !== 'vm') {
      context.print('Only root can read them, so run the following commands as root.\n\n')
    }
    context.print(formatNextSteps(flags, plan.steps))
    if (EXAMPLE_EMAIL.test(flags.email)) {
      context.warn(
        `warning: ${flags.email} is an example address, which a certificate authority may ` +
          `reject; set acme.email to your own address in ${join(flags.dir, plan.settingsFile)}\n`,
      )
    }
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [initCommand]
