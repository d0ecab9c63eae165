import { decodeUnverifiedSignature } from '#io/release/release-signature.ts'
import { decodeUnverifiedRollback } from '#io/release/rollback-statement.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { readValueFile } from '#io/config/schema/secret-file.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type { ReleaseDocument } from '#server/features/releases/release-operations.ts'
import type { RollbackDocument } from '#server/features/releases/rollback-operations.ts'
import { type ApiInvocation, customCommand, runWrite } from '../api/api-command.ts'
import { type Collection } from '../api/api-session.ts'
import { formatCell } from '../api/text-table.ts'
import type { Command } from '#io/command/command.ts'
import { UsageError } from '#io/command/usage.ts'

const RELEASES: Collection<ReleaseDocument> = {
  command: 'release list',
  route: 'GET /releases',
  key: 'releases',
  id: 'version',
  columns: {
    VERSION: 'version',
    KEY: 'key',
    STATE: 'state',
    EXPIRES: 'expires_at',
    FILES: 'files',
  },
  optional: ['FILES'],
}

const ROLLBACKS: Collection<RollbackDocument> = {
  command: 'release list --rollback',
  route: 'GET /releases',
  key: 'rollbacks',
  id: 'version',
  columns: {
    'TAKEN BACK': 'version',
    KEY: 'key',
    STATE: 'state',
    EXPIRES: 'expires_at',
    'RETURNS TO': ({ to }) => [...new Set(to.map(({ version }) => version))],
  },
}

interface ReleaseList {
  readonly releases: readonly ReleaseDocument[]
  readonly rollbacks: readonly RollbackDocument[]
  readonly withdrawn: readonly string[]
}

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'release publish',
    arguments: '<file>',
    action: 'publish the signature',
    summary: 'Publish a signature from "piko release sign" or "sign-rollback"',
    description:
      'The nodes must already run a signed build, and no device installs it until "piko rollout ' +
      'set" selects it. A rollback statement reaches every group at once, whichever version the ' +
      'nodes run, and withdraws the signatures of the bad build.',
    examples: ['piko.sig', 'rollback.sig'],
    routes: ['POST /releases'],
    run: publish,
  }),
  customCommand({
    name: 'release list',
    summary: 'List the published signatures and rollback statements',
    description: 'JSON and YAML have the signatures or, with --rollback, the statements.',
    examples: ['', '--rollback --json'],
    flags: section({ rollback: flag({ help: 'List only the rollback statements.' }) }),
    routes: [RELEASES.route],
    run: async ({ api, output, flags, context }) => {
      const { releases, rollbacks, withdrawn } = await api.call<ReleaseList>(RELEASES.route)
      if (flags.rollback) return output.list(ROLLBACKS, rollbacks)
      output.list(RELEASES, releases)
      if (!output.isTable) return
      if (rollbacks.length > 0) {
        context.print('\n')
        output.list(ROLLBACKS, rollbacks)
      }
      if (withdrawn.length > 0)
        context.warn(`Withdrawn versions: ${formatCell(withdrawn.join(', '))}\n`)
    },
  }),
  customCommand({
    name: 'release withdraw',
    arguments: '<version>',
    summary: 'Stop serving a version, one of its signatures, or its rollback statements',
    description:
      'Without flags, install.sh and "piko upgrade" also refuse the version, until a signature ' +
      'for it is published. Devices that have installed the version keep it; see "piko release ' +
      'sign-rollback". A copy of a signature stays valid until it expires.',
    examples: ['1.2.3', '1.2.3 --key 3f9a61c04be27d58', '1.2.3 --rollback'],
    flags: section({
      key: text({
        ifEmpty: 'refused',
        help: 'Withdraw only the signature with this key fingerprint.',
      }),
      rollback: flag({
        help: 'Withdraw the rollback statements. Devices that saw one still refuse the build.',
      }),
    }),
    of: RELEASES,
    routes: ['DELETE /releases/{version}', 'DELETE /releases/{version}/rollbacks'],
    run: async (invocation) => {
      const { key, rollback } = invocation.flags
      const query = () => ({ key: key || undefined })
      if (rollback) {
        const done = 'rollback statements of release %s withdrawn'
        return runWrite(invocation, { route: 'DELETE /releases/{version}/rollbacks', query, done })
      }
      const done = 'signatures of release %s withdrawn'
      await runWrite(invocation, { route: 'DELETE /releases/{version}', query, done })
      invocation.context.warn(
        key === ''
          ? 'install.sh refuses this version until a signature for it is published.\n'
          : 'This does not affect install.sh. To stop it too, run the command without --key.\n',
      )
    },
  }),
]

async function publish(invocation: ApiInvocation): Promise<void> {
  const signature = readSignature(invocation.id)
  const isRollback = decodeUnverifiedRollback(signature) !== undefined
  await runWrite(invocation, {
    route: 'POST /releases',
    body: () => ({ signature }),
    done: ({ version, changed }) => {
      const release = `release ${JSON.stringify(version)}`
      if (changed !== true) return `${release} already has this signature; nothing changed`
      return isRollback
        ? `${release} taken back; devices return at their next check`
        : `${release} published`
    },
  })
}

/** Validates the file locally, so that a private key given by mistake is never sent to a node. */
function readSignature(path: string): string {
  const content = readValueFile(path)
  if ('refused' in content) throw new UsageError(`the signature file ${content.refused}`)
  const signature = content.text.trim()
  if ((decodeUnverifiedSignature(signature) ?? decodeUnverifiedRollback(signature)) === undefined)
    throw new UsageError(`${path} is not the output of "piko release sign"; nothing was sent`)
  return signature
}
