import { decodeUnverifiedSignature } from '#io/release/release-signature.ts'
import { readValueFile } from '#io/config/schema/secret-file.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type { ReleaseDocument } from '#server/features/releases/release-operations.ts'
import { listCommand, writeCommand } from '../api/api-command.ts'
import type { Collection } from '../api/api-session.ts'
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

export const COMMANDS: readonly Command[] = [
  writeCommand({
    name: 'release publish',
    arguments: '<file>',
    action: 'publish the signature',
    summary: 'Publish a signature from "piko release sign"',
    description:
      'The nodes must already run the signed build. No device updates until "piko rollout set" ' +
      'selects it.',
    examples: ['piko.sig'],
    route: 'POST /releases',
    body: (_flags, path) => ({ signature: readSignature(path) }),
    done: ({ version, changed }) =>
      `release ${JSON.stringify(version)} ` +
      (changed === true ? 'published' : 'already has this signature; nothing changed'),
  }),
  listCommand(RELEASES, { summary: 'List the published signatures' }),
  writeCommand({
    name: 'release withdraw',
    arguments: '<version>',
    summary: 'Stop serving the signatures of a version',
    description:
      'Devices that have installed the version keep it. A copy of a signature stays valid until ' +
      'it expires.',
    examples: ['1.2.3', '1.2.3 --key 3f9a61c04be27d58'],
    flags: section({
      key: text({
        ifEmpty: 'refused',
        help: 'Withdraw only the signature with this key fingerprint.',
      }),
    }),
    of: RELEASES,
    route: 'DELETE /releases/{version}',
    query: ({ key }) => ({ key: key || undefined }),
    done: 'signatures of release %s withdrawn',
  }),
].flat()

/** Validates the file locally, so that a private key given by mistake is never sent to a node. */
function readSignature(path: string): string {
  const content = readValueFile(path)
  if ('refused' in content) throw new UsageError(`the signature file ${content.refused}`)
  const signature = content.text.trim()
  if (decodeUnverifiedSignature(signature) === undefined)
    throw new UsageError(`${path} is not the output of "piko release sign"; nothing was sent`)
  return signature
}
