import { join } from 'node:path'
import { errorCode } from '#std/errors.ts'
import { type Command, definePlainCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { UsageError } from '#io/command/usage.ts'
import { checkFlags } from './check-flags.ts'
import { generateKeys } from './generate-keys.ts'
import { addShellFunction, findHostDir, formatRunHint, isInImage } from './image-run.ts'
import { formatNextSteps, type Plan } from './next-steps.ts'
import { planCompose } from './plan-compose.ts'
import { planKubernetes } from './plan-kubernetes.ts'
import { planVm } from './plan-vm.ts'
import { PUSH_COMMAND, selectImage } from './release-location.ts'
import { type InitConfig, initFlags, isBehindController } from './settings.ts'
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
    // The steps run on the host, but server.yaml for a VM keeps this process's absolute paths.
    const isForHost = isInImage() && flags.for !== 'vm'
    const ownConfig = { ...flags, image: selectImage(flags.image) }
    const config = isForHost ? { ...ownConfig, dir: findHostDir(ownConfig) } : ownConfig
    const targetPlan = PLANNERS[config.for](config, await generateKeys(), isSudo)
    const plan = isForHost ? addShellFunction(targetPlan, config) : targetPlan
    writePlan(ownConfig, plan)
    const subject = config.for === 'kubernetes' ? 'cluster' : 'node'
    context.print(`Wrote the settings and keys of a ${subject} to ${config.dir}.\n\n`)
    if (isSudo && config.for !== 'vm') {
      context.print('Only root can read them, so run the following commands as root.\n\n')
    }
    context.print(formatNextSteps(config, plan.steps))
    for (const warning of findWarnings(config, plan)) context.warn(`warning: ${warning}\n`)
    context.print(
      `\nThe settings are in ${join(config.dir, plan.settingsFile)}. ` +
        'To change them, see docs/manage/layouts.md.\n',
    )
    return ExitCode.ok
  },
})

const WRITE_FAILURES: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'not permitted to create the files or set their owner',
  EROFS: 'the file system is read-only',
}

function writePlan(config: InitConfig, plan: Plan): void {
  try {
    writeFiles(config.dir, plan)
  } catch (error) {
    const reason = WRITE_FAILURES[errorCode(error) ?? '']
    if (reason === undefined) throw error
    const hint = isInImage() ? formatRunHint(config) : 'choose another --dir'
    throw new UsageError(`cannot write to ${config.dir}: ${reason}; ${hint}`)
  }
}

function* findWarnings(config: InitConfig, plan: Plan): Iterable<string> {
  if (config.email !== '' && isBehindController(config)) {
    yield '--email is not used, because Piko orders no certificates behind an Ingress or Gateway'
  } else if (EXAMPLE_EMAIL.test(config.email)) {
    yield (
      `${config.email} is an example address, which a certificate authority may ` +
      `reject; set acme.email to your own address in ${join(config.dir, plan.settingsFile)}`
    )
  }
  if (config.image === '' && config.for === 'kubernetes') {
    yield (
      `the cluster needs an image, and this build has none; run "${PUSH_COMMAND}" in the Piko ` +
      `repository, and set image.repository in ${join(config.dir, plan.settingsFile)}`
    )
  } else if (config.image === '' && config.for === 'compose' && !isInImage()) {
    yield 'the node needs the image piko:latest; build it with "make image" in the Piko repository'
  }
  if (config.for === 'vm' && isInImage()) {
    yield (
      'these paths are inside the container, and the keys are lost with it unless they are on a ' +
      'volume; for a Docker host, pass --for compose'
    )
  }
}

export const COMMANDS: readonly Command[] = [initCommand]
