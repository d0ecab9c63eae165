import { AGENT_NAME_RULE, isAgentName } from '#core/protocol/enrollment.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { hasIdentityKey, loadOrCreateKey } from '#sdk/enrollment/state-dir.ts'
import { EnrolledAgent } from '#sdk/enrollment/enrolled-agent.ts'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import type { Diagnostic } from '#io/config/schema/section.ts'
import { bearerToken } from '#io/config/schema/text-fields.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { toError } from '#std/errors.ts'

/** Defines the join key settings. If `basic` is true, they appear in the command's short help. */
export function joinKeyFields(basic: boolean) {
  const help =
    'Join key to enroll with, instead of a token. Not needed once the agent has enrolled.'
  const envOptions = { variable: 'PIKO_JOIN_KEY', sentTo: 'PIKO_URL' }
  return withFileVariant('joinKey', bearerToken({ basic, ...envOptions, help, mayBeErased: true }))
}

export const STATE_DIR_HELP =
  "Directory that stores an enrolled agent's private key and name. It must persist across " +
  'restarts.'

/** Enrollment settings. The agent enrolls only if `stateDir` is set. */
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

export function* validateEnrollment({
  stateDir,
  connect,
}: EnrollmentSettings): Iterable<Diagnostic> {
  const { name, joinKey, joinKeyFile, token } = connect
  if (stateDir === '') {
    if (!joinKey.isSet && joinKeyFile === '') return
    yield {
      at: 'connect',
      text:
        'connect.join_key requires state_dir, the directory ' +
        "that stores the agent's private key",
    }
  } else if (token?.isSet === true) {
    const hint = 'remove either connect.token (PIKO_TOKEN) or state_dir'
    yield {
      at: 'connect',
      text:
        'connect.token cannot be used with enrollment, because an enrolled agent obtains its ' +
        `own tokens: ${hint}`,
    }
  } else if (name !== '' && !isAgentName(name)) {
    yield {
      at: 'connect',
      text: `connect.name must have ${AGENT_NAME_RULE} when the agent uses enrollment`,
    }
  }
}

/** For `config check`: reports an unusable private key, or a missing join key. */
export function* checkEnrollmentFiles(settings: EnrollmentSettings): Iterable<Diagnostic> {
  const { stateDir } = settings
  if (isJoinKeyMissing(settings)) {
    const text = 'connect.join_key_file contains no join key, and the agent has not enrolled yet'
    yield { at: 'connect', text }
  }
  try {
    if (stateDir !== '' && hasIdentityKey(stateDir)) loadOrCreateKey(stateDir, false)
  } catch (error) {
    yield { at: 'state_dir', text: toError(error).message }
  }
}

/** Whether the join key file has no key, and the agent has not enrolled yet. */
function isJoinKeyMissing({ stateDir, connect }: EnrollmentSettings): boolean {
  return connect.joinKeyFile !== '' && !connect.joinKey.isSet && !hasIdentityKey(stateDir)
}

/** Creates the enrolled agent, loading or generating its key pair. Throws a PikoError. */
export function createEnrolledAgent(
  { stateDir, connect }: EnrollmentSettings,
  {
    tls,
    signal,
    onWarning,
  }: {
    readonly tls: () => ClientTls
    readonly signal?: AbortSignal
    readonly onWarning: (message: string) => void
  },
): EnrolledAgent {
  const { url, name, joinKey, timeoutMs, proxyUrl } = connect
  if (isJoinKeyMissing({ stateDir, connect })) {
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
    onWarning,
  })
}
