import { AGENT_NAME_RULE, isAgentName } from '../protocol/enrollment.ts'
import { PikoError } from '../sdk/connect/piko-error.ts'
import { hasIdentityKey } from '../sdk/enrollment/agent-folder.ts'
import { EnrolledAgent } from '../sdk/enrollment/enrolled-agent.ts'
import { orFile } from '../config/schema/file-fields.ts'
import type { SecretText } from '../config/schema/secret-text.ts'
import type { Diagnostic } from '../config/schema/section.ts'
import { bearerToken } from '../config/schema/text-fields.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'

/** `basic`: the short help of the command shows the setting. */
export function joinKeyFields(basic: boolean) {
  const help = 'Key to enroll with, in place of a token. An agent that has enrolled needs none.'
  const ofEnvironment = { variable: 'PIKO_JOIN_KEY', sentTo: 'PIKO_URL' }
  return orFile('joinKey', bearerToken({ basic, ...ofEnvironment, help, mayBeWiped: true }))
}

export const STATE_DIR_HELP =
  'Folder that keeps the private key and the name of an agent that enrolls. It has to outlast ' +
  'restarts.'

/** The settings of an agent that enrolls; without `stateDir` it does not. */
export interface EnrollmentSettings {
  readonly stateDir: string
  readonly connect: {
    readonly url: string
    readonly name: string
    readonly joinKey: SecretText
    readonly joinKeyFile: string
    readonly token?: SecretText
    readonly timeoutMs: number
    readonly proxyUrl: string
  }
}

export function* enrollmentMistakes({
  stateDir,
  connect,
}: EnrollmentSettings): Iterable<Diagnostic> {
  const { name, joinKey, joinKeyFile, token } = connect
  if (stateDir === '') {
    if (!joinKey.isSet && joinKeyFile === '') return
    yield { at: 'connect', text: 'connect.join_key needs state_dir, to keep the private key' }
  } else if (token?.isSet === true) {
    const advice = 'remove connect.token (PIKO_TOKEN), or state_dir'
    yield { at: 'connect', text: `an agent that enrolls gets its own tokens: ${advice}` }
  } else if (name !== '' && !isAgentName(name)) {
    yield { at: 'connect', text: `connect.name of an agent that enrolls has ${AGENT_NAME_RULE}` }
  }
}

/** For `piko config check`: the file of a join key may be gone only after the enrollment. */
export function* missingJoinKey({ stateDir, connect }: EnrollmentSettings): Iterable<Diagnostic> {
  if (connect.joinKeyFile === '' || connect.joinKey.isSet || hasIdentityKey(stateDir)) return
  const text = 'connect.join_key_file has no join key, and the agent has not enrolled yet'
  yield { at: 'connect', text }
}

/** Reads or makes the key pair. Throws a PikoError. */
export function enrolledAgentOf(
  { stateDir, connect }: EnrollmentSettings,
  { tls, signal }: { readonly tls: () => ClientTls; readonly signal?: AbortSignal },
): EnrolledAgent {
  const { url, name, joinKey, timeoutMs, proxyUrl } = connect
  if ([...missingJoinKey({ stateDir, connect })].length > 0) {
    const text = `${connect.joinKeyFile} is missing or has no key: enroll with a join key first`
    throw new PikoError('invalid-option', text)
  }
  return new EnrolledAgent({
    url,
    stateDir,
    name,
    joinKey: () => joinKey.reveal(),
    connectTimeoutMs: timeoutMs,
    proxyUrl: proxyUrl === '' ? undefined : new URL(proxyUrl),
    tls,
    signal,
  })
}
